# Sidekiq's server loads this file too. `produce` adds jobs until a line comes, and ends with its input.
# `hold` keeps jobs unfinished until its input ends.
ENV['REDIS_URL'] = "redis://127.0.0.1:#{ENV.fetch($PROGRAM_NAME == __FILE__ ? 'ENTRY_PORT' : 'OTHER_PORT')}/0"
require 'sidekiq'
require 'sidekiq/api'

class Note
  include Sidekiq::Worker

  def perform(word)
    return warn("done: #{word}") if word.is_a?(Integer)
    raise 'as the test wants' if word == 'fail'

    Sidekiq.redis { |redis| redis.blpop('release') } if word == 'blocked'
    Sidekiq.redis { |redis| redis.sadd('sidekiq-notes', [word]) }
  end
end

def wait_until
  deadline = Time.now + 60
  until yield
    raise 'not within a minute' if Time.now > deadline

    sleep 0.02
  end
end

def noted?(*words)
  (words - Sidekiq.redis { |redis| redis.smembers('sidekiq-notes') }).empty?
end

def run_flows
  Sidekiq.redis { |redis| redis.del('sidekiq-notes', 'retry') }
  Note.perform_async('usual')
  Note.set(queue: 'critical').perform_async('critical')
  Sidekiq::Client.push_bulk('class' => Note, 'args' => [['one'], ['two']])
  wait_until { noted?('usual', 'critical', 'one', 'two') }
  puts 'passed: jobs in two queues'
  wait_until { Sidekiq::ProcessSet.new.size == 1 && Sidekiq::Stats.new.enqueued.zero? }
  puts 'passed: heartbeat and statistics'
  Note.perform_async('fail')
  wait_until { Sidekiq::RetrySet.new.size == 1 }
  Note.perform_in(3600, 'later')
  Sidekiq::ScheduledSet.new.each(&:add_to_queue)
  wait_until { noted?('later') }
  puts 'passed: retries and scheduled jobs'
end

def produce
  (1..).each do |number|
    break if IO.select([$stdin], nil, nil, 0.02)

    Note.set(queue: number.even? ? 'critical' : 'default').perform_async(number)
    puts "confirmed: #{number}"
  rescue StandardError => e
    puts "failed: #{e.inspect}"
  end
  $stdin.read
end

def hold
  Note.perform_async('fail')
  Note.set(retry: 0).perform_async('fail')
  wait_until { Sidekiq::RetrySet.new.size == 1 && Sidekiq::DeadSet.new.size == 1 }
  Note.perform_async('blocked')
  wait_until { Sidekiq::Stats.new.enqueued.zero? }
  Note.perform_async('waiting')
  Note.set(queue: 'critical').perform_async('critical')
  Note.perform_in(3600, 'scheduled')
  puts 'passed: jobs are failed, dead, running, waiting and scheduled'
  $stdin.read
  Sidekiq.redis { |redis| redis.rpush('release', 1) }
  Sidekiq::ScheduledSet.new.each(&:add_to_queue)
  wait_until { noted?('blocked', 'waiting', 'critical', 'scheduled') }
  wait_until { Sidekiq::RetrySet.new.size == 1 && Sidekiq::DeadSet.new.size == 1 }
end

if $PROGRAM_NAME == __FILE__
  $stdout.sync = true
  # With one thread, jobs wait behind the blocked one.
  threads = ARGV == ['hold'] ? ['-c', '1'] : []
  server = spawn('sidekiq', '-r', File.expand_path(__FILE__), '-q', 'critical', '-q', 'default', *threads, out: :err)
  begin
    send(ARGV.fetch(0, 'run_flows'))
  ensure
    Process.kill('TERM', server)
    Process.wait(server)
  end
end

import redis
from site_of_test import ENTRY, HOST, OTHER, passed

client = redis.Redis(HOST, ENTRY, decode_responses=True)
other = redis.Redis(HOST, OTHER, decode_responses=True)

assert client.pipeline().set("py:a", 5).set("py:b", 18.5).incr("py:a").get("py:b").execute() == [True, True, 6, "18.5"]
passed("the default pipeline")


def move(pipe):
    amount = pipe.get("py:a")
    pipe.multi()
    pipe.set("py:c", amount).delete("py:a")


client.transaction(move, "py:a", "py:b")
assert other.mget("py:a", "py:c") == [None, "6"]
passed("WATCH of several keys")

other.rpush("py:low", "job")
assert client.blpop(["py:high", "py:low"], 5) == ("py:low", "job")
passed("blocking on several keys")

assert client.register_script("return #redis.call('keys', ARGV[1])")(args=["py:[bc]"]) == 2
with client.lock("py:lock", timeout=30):
    assert not other.lock("py:lock").acquire(blocking=False)
passed("scripts and locks")

master = redis.Sentinel([(HOST, ENTRY)]).master_for("mymaster", decode_responses=True)
assert master.pipeline().set("py:s", 1).get("py:c").execute() == [True, "6"]
passed("Sentinel")

cluster = redis.RedisCluster(HOST, ENTRY, decode_responses=True)
cluster.mset_nonatomic({f"py:cluster:{number}": number for number in range(20)})
assert cluster.get("py:cluster:7") == other.get("py:cluster:7") == "7"
assert len(list(cluster.scan_iter("py:cluster:*"))) == 20
passed("RedisCluster")

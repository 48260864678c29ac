"""Delays IP packets between TUN devices, for kernels without netem. See `delayPackets` in namespaces.ts.

    delay-packets.py BASE_MS DEVICE,ADDRESS,POSITION_MS ...

Creates the devices, prints `ready`, and runs until its standard input closes. A packet is delivered to the device with its
destination address, after half a round trip, which is BASE_MS plus the difference between the two positions.
This is Python because Node.js has no ioctl.
"""
import collections
import fcntl
import heapq
import itertools
import os
import select
import socket
import struct
import sys
import time

TUNSETIFF = 0x400454CA
IFF_TUN = 0x0001
IFF_NO_PI = 0x1000
# Keeps a busy sender from delaying the packets that are due.
READS_PER_POLL = 64

Host = collections.namedtuple('Host', 'tun address position_ms')


def create_host(argument):
    device, address, position_ms = argument.split(',')
    tun = os.open('/dev/net/tun', os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(tun, TUNSETIFF, struct.pack('16sH', device.encode(), IFF_TUN | IFF_NO_PI))
    return Host(tun, socket.inet_aton(address), float(position_ms))


def read_ipv4_packets(tun):
    try:
        for _ in range(READS_PER_POLL):
            packet = os.read(tun, 65536)
            if packet[0] >> 4 == 4:
                yield packet
    except BlockingIOError:
        return


def forward_packets(hosts, base_ms):
    by_tun = {host.tun: host for host in hosts}
    by_address = {host.address: host for host in hosts}
    queue = []
    sequence = itertools.count()
    while True:
        timeout = max(0, queue[0][0] - time.monotonic()) if queue else None
        readable, _, _ = select.select([sys.stdin, *by_tun], [], [], timeout)
        if sys.stdin in readable:
            return
        for tun in readable:
            for packet in read_ipv4_packets(tun):
                target = by_address.get(packet[16:20])
                if target is None:
                    continue
                delay_ms = (base_ms + abs(by_tun[tun].position_ms - target.position_ms)) / 2
                heapq.heappush(queue, (time.monotonic() + delay_ms / 1000, next(sequence), target.tun, packet))
        while queue and queue[0][0] <= time.monotonic():
            _, _, tun, packet = heapq.heappop(queue)
            os.write(tun, packet)


all_hosts = [create_host(argument) for argument in sys.argv[2:]]
try:
    # A real network does not slow down when its hosts are busy.
    os.nice(-10)
except PermissionError:
    pass
print('ready', flush=True)
forward_packets(all_hosts, float(sys.argv[1]))

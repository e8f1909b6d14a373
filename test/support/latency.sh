#!/bin/sh
# Usage: latency.sh DIRECTORY A B ROUND_TRIP_MS [MBIT_PER_SECOND]
# Creates the interfaces A and B. They work like a veth pair with that round trip, and that rate in each direction.
# It needs Debian's vde-switch and vde-wirefilter, but no netem in the kernel.
# DIRECTORY must be empty. To remove the pair, kill the processes in DIRECTORY/*.pid.
# An interface that moves to another namespace loses its rate limit, so put it on a bridge with a veth instead.
set -eu
directory=$1 a=$2 b=$3 one_way=$(awk "BEGIN { print $4 / 2 }") rate=${5:-}
exec </dev/null >"$directory/log"

# The priority keeps the delay constant on a busy machine.
nice -n -20 vde_switch --daemon --hub --tap "$a" --sock "$directory/switch" --pidfile "$directory/switch.pid" 2>&1
# wirefilter ends when its input does, and a FIFO that is also open for writing never ends.
mkfifo "$directory/input"
nice -n -20 wirefilter -v "$directory/switch:tap://$b" -d "$one_way" <>"$directory/input" 2>&1 &
echo $! >"$directory/filter.pid"
until ip link show "$b" >/dev/null 2>&1; do
  kill -0 $! || { cat "$directory/log" >&2; exit 1; }
  sleep 0.05
done

for end in "$a" "$b"; do
  ip link set "$end" txqueuelen 10000 up
  [ -z "$rate" ] || tc qdisc add dev "$end" root tbf rate "${rate}mbit" burst 128kb latency 100ms
done

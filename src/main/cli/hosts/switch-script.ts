/** The script that switches a host's binary. It is a systemd unit of its own, and needs no client to finish (UPG3). */
import { shellQuote } from '../../../shared/kit/shell-quote.ts';
import type { SshAddress } from '../../cluster/ssh/address.ts';
import { STATE_DIR } from '../setup/facts.ts';

/** Has the binaries `next` and `previous` during an upgrade. /var may be mounted with noexec. */
export const WORK_DIR = '/usr/local/lib/skein-upgrade';
/** In memory, and only for root. */
export const RUN_DIR = '/run/skein-upgrade';
export const TRAFFIC_DIR = `${STATE_DIR}/worker/traffic`;
/** Also runs the jobs of `cluster patch`, so that each command waits for the other's. */
export const SWITCH_UNIT = 'skein-upgrade';

/** How long a process must run before it counts as started. */
const STABLE_SECONDS = 5;

/** Selects the host's own node, whatever root's current context is. */
export const ownNodeFlag = ({ socket }: SshAddress): string =>
  socket === undefined ? '--context default' : `--socket ${shellQuote(socket)}`;

export type Switch = {
  readonly address: SshAddress;
  readonly unit: string;
  readonly path: string;
  /** For each start. */
  readonly timeoutMs: number;
  readonly isSameGeneration: boolean;
  /** Only go back to the previous binary. */
  readonly isUndo: boolean;
};

/** It writes one word to `result`: upgraded, untouched, restored, kept or down. */
export const switchScript = (job: Switch): string => `cd ${WORK_DIR}
export HOME=/root
unit=${shellQuote(job.unit)} path=${shellQuote(job.path)}
key=$(cat ${RUN_DIR}/key); rm -f ${RUN_DIR}/key
exec 2>>${RUN_DIR}/log
finish() { rm -f "$path.next" "$path.previous"; echo $1 >${RUN_DIR}/result; exit 0; }
show() { systemctl show --value -p $1 "$unit"; }
uptime() { cut -d. -f1 /proc/uptime; }
start() {
  systemctl reset-failed "$unit" 2>/dev/null
  systemctl start --no-block "$unit" || return 1
  end=$(($(uptime) + ${Math.ceil(job.timeoutMs / 1000) + STABLE_SECONDS})) first= stable=0
  while [ $stable -le ${STABLE_SECONDS} ]; do
    sleep 1
    [ $(uptime) -le $end ] || { echo 'The node did not start in time' >&2; return 1; }
    pid=$(show MainPID)
    [ "$pid" = "\${first:-$pid}" ] || return 1
    [ "$pid" = 0 ] || first=$pid
    case $(show SubState):$(show StatusText) in
      running:locked*) printf %s "$key" | timeout 60 "$path" cluster unlock ${ownNodeFlag(job.address)} >/dev/null;;
      running:*) stable=$((stable + 1));;
      failed*|auto-restart*) return 1;;
    esac
  done
}
# Both copies are on the disk before the node stops, so a full disk cannot prevent the way back.
for name in ${job.isUndo ? '' : 'next '}previous; do
  install -m 755 $name "$path.$name" && sync "$path.$name" || finish ${job.isUndo ? 'down' : 'untouched'}
done
if ${!job.isUndo}; then
  # The traffic process keeps serving.
  systemctl stop "$unit"
  touch stopped
  mv "$path.next" "$path" && start && finish upgraded
fi
journalctl -q -o cat -n 8 -u "$unit" >&2
systemctl stop "$unit"
if ${!job.isSameGeneration} && [ -n "$(find ${STATE_DIR}/ -path ${STATE_DIR}/tasks -prune -o -type f -newer stopped -print)" ]; then
  start
  finish kept
fi
mv "$path.previous" "$path" && start && finish restored
finish down
`;

/** What `node retire` does on the host. Each script can be repeated. */
import { shellQuote } from '../../../shared/kit/shell-quote.ts';
import { PRUNE_GUARD_PREFIX } from '../../../shared/model/data/node-data.ts';
import { poolPathOf } from '../../../shared/model/data/pool.ts';
import { SSH_ADDRESS_FILE } from '../../../shared/model/tokens.ts';
import type { SshAddress } from '../../cluster/ssh/address.ts';
import { runScript } from '../../cluster/ssh/script.ts';
import { STATE_DIR, valuesOf } from '../setup/facts.ts';
import { BINARY_PATH } from '../setup/install.ts';
import { NEEDRESTART_PATH, ROLES, unitName } from '../setup/units.ts';
import { ownNodeFlag, RUN_DIR, TRAFFIC_DIR, WORK_DIR } from './switch-script.ts';
import { LABELS } from '../../../shared/model/labels/table.ts';

const UNITS = ROLES.map(unitName).join(' ');
const HOLDER_LABEL = LABELS.retiring.key;

/** A host without an engine has no containers and no volumes. */
const ENGINE = `engine() { [ ! -S /var/run/docker.sock ] || docker -H unix:///var/run/docker.sock "$@"; }`;

/** Whether the volume at `$path` has the marker of a record, or is an anonymous one with data. */
const IS_MARKED = '[ -f "${path%/_data}/skein.json" ] || [ -f "${path%/_data}/skein-written" ]';

/** Without -v: the volumes stay. */
const REMOVE_HOLDERS = `for holder in $(engine ps -aq -f label=${HOLDER_LABEL}); do engine rm $holder; done`;

/**
 * A move and `skein leave` delete containers with their anonymous volumes, except those that another container has.
 * So each gets such a container, which never starts and which `uninstall` removes (RET3).
 */
export async function holdAnonymousVolumes(address: SshAddress, nodeId: string): Promise<void> {
  const script = `${ENGINE}
${REMOVE_HOLDERS}
containers=$(engine ps -aq -f ${shellQuote(`label=com.docker.swarm.node.id=${nodeId}`)})
for container in $containers; do
  found=$(engine inspect -f '{{.Image}}{{range .Mounts}} {{.Name}}{{end}}' $container) || {
    remaining=$(engine ps -aq -f id=$container)
    [ -z "$remaining" ] || exit 1
  }
  for volume in $(printf '%s\\n' $found | grep -xE '[0-9a-f]{64}'); do
    # A kept volume outlives its container anyway, and a holder would keep a move from setting it aside.
    path=$(engine volume inspect -f '{{.Mountpoint}}' $volume) || path=
    if ${IS_MARKED}; then continue; fi
    image=\${found%% *}
    # The containerd store drops an image whose tag a build has taken. Any other will do.
    engine image inspect $image >/dev/null 2>&1 || image=$(engine images -q | head -n 1)
    engine create --label ${HOLDER_LABEL} --network none --entrypoint none -v $volume:/$volume $image
  done
done`;
  await runScript(address, script, { action: 'keep anonymous volumes', asRoot: true });
}

/** The units are disabled first: after a reboot, one without its state would start a new cluster. */
export async function leaveCluster(address: SshAddress): Promise<void> {
  const script = `for unit in ${UNITS}; do
  if systemctl is-enabled --quiet $unit 2>/dev/null; then systemctl disable --quiet $unit; fi
done
# A manager that was just demoted closes its socket for a moment.
for attempt in $(seq 15); do
  said=$(skein leave --force ${ownNodeFlag(address)} 2>&1) && exit
  case $said in *'timed out'*) break;; esac
  sleep 2
done
echo "$said" >&2; exit 1`;
  await runScript(address, script, { action: 'leave the cluster', asRoot: true });
}

export const LIST_VOLUMES = `all=$(engine volume ls -f driver=local --format '{{.Name}}|{{.Mountpoint}}|{{.Label "${LABELS.dataOf.key}"}}{{.Label "com.docker.stack.namespace"}}')
echo "$all" | while IFS='|' read -r name path label; do
  pooled=${poolPathOf('${path%/volumes/*}')}/volumes/$name
  if [ -n "$label" ] || ${IS_MARKED} || [ -f "$pooled/skein.json" ]; then echo "volume=$name"; fi
done`;

/** The Docker volumes that Skein has tracked or copied there, or that a stack has created. */
export async function volumesOnHost(address: SshAddress): Promise<readonly string[]> {
  const script = `${ENGINE}\n${LIST_VOLUMES}`;
  return valuesOf(
    await runScript(address, script, { action: 'list volumes', asRoot: true }),
    'volume',
  );
}

/** Docker does not delete the data of a volume in the pool. The pool itself stays (POOL10). */
export const deleteVolumesScript = (names: readonly string[]): string =>
  `pool=${poolPathOf("$(engine info --format '{{.DockerRootDir}}')")}
[ ! -f "$pool.json" ] || sh "$pool.sh"
for volume in ${names.map(shellQuote).join(' ')}; do
  engine volume rm "$volume"
  if [ -d "$pool/volumes/$volume" ]; then
    find "$pool/volumes/$volume" -depth -type d -inum 256 -exec btrfs subvolume delete {} \\;
    rm -rf "$pool/volumes/$volume"
  fi
done`;

/** @param deletedVolumes undefined to keep all data */
export async function uninstall(
  address: SshAddress,
  deletedVolumes: readonly string[] | undefined,
): Promise<void> {
  const deletion = `${deleteVolumesScript(deletedVolumes ?? [])}
if [ -d ${STATE_DIR} ]; then find ${STATE_DIR}/ -xdev -mindepth 1 -delete; fi`;
  const script = `${ENGINE}
for unit in ${UNITS}; do
  if systemctl cat $unit >/dev/null 2>&1; then systemctl disable --quiet --now $unit; fi
done
[ ! -d /run/systemd/system ] || systemctl stop 'skein-traffic-*.scope'
# A traffic process outside a scope ends when its socket is gone.
rm -rf ${TRAFFIC_DIR}
${REMOVE_HOLDERS}
for guard in $(engine ps -aq -f name=${PRUNE_GUARD_PREFIX} -f status=exited); do engine rm $guard; done
${deletedVolumes === undefined ? '' : deletion}
if dpkg-query -s skein >/dev/null 2>&1; then dpkg --purge skein >&2; fi
for unit in ${UNITS}; do
  rm -rf /etc/systemd/system/$unit.service /etc/systemd/system/$unit.service.d /etc/default/$unit
done
rm -rf ${BINARY_PATH} /usr/bin/skein ${NEEDRESTART_PATH} ${WORK_DIR} ${RUN_DIR} ${STATE_DIR}/${SSH_ADDRESS_FILE}
# It may still have data, or be a mount point.
rmdir ${STATE_DIR} 2>/dev/null || true
[ ! -d /run/systemd/system ] || systemctl daemon-reload`;
  await runScript(address, script, { action: 'uninstall Skein', asRoot: true });
}

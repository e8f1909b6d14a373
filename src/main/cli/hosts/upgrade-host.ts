/** What `cluster upgrade` does on one host, over SSH. */
import { shellQuote } from '../../../shared/kit/shell-quote.ts';
import { CLUSTER_FILE } from '../../../shared/model/backups/backups.ts';
import { TRAFFIC_ARGUMENT } from '../../network/traffic/locate.ts';
import { CommandError } from '../command-error.ts';
import { valuesOf } from '../setup/facts.ts';
import { installPackage, type Package, stagePackage } from '../setup/install.ts';
import { NEEDRESTART_SCRIPT, ROLES, unitName } from '../setup/units.ts';
import { type Build, buildOf } from './build.ts';
import { ClaimedHost, type JobResult, valueOf } from './claim.ts';
import {
  ownNodeFlag,
  RUN_DIR,
  type Switch,
  SWITCH_UNIT,
  switchScript,
  TRAFFIC_DIR,
  WORK_DIR,
} from './switch-script.ts';

export type Binary = { readonly build: Build; readonly sha256: string };

export type Installation = Binary & {
  readonly unit: string;
  readonly path: string;
  readonly isRunning: boolean;
  /** dpkg has installed the file. */
  readonly isPackaged: boolean;
  /** The checksum of the package from which a finished upgrade took this binary. */
  readonly packageSha256: string | undefined;
};

/** Sets `unit`, `pid`, `path` and `binary`. The file at `path` may be newer than the binary that runs. */
const FIND_BINARY = `unit= pid=0 path= binary=
for check in is-enabled is-active; do
  for each in ${ROLES.map(unitName).join(' ')}; do
    if systemctl $check --quiet $each 2>/dev/null; then unit=$each; fi
  done
done
if [ -n "$unit" ] && systemctl is-active --quiet $unit; then
  pid=$(systemctl show --value -p MainPID $unit)
  binary=/proc/$pid/exe path=$(readlink /proc/$pid/exe | sed 's/\\(\\.dpkg-[a-z]*\\)* (deleted)$//')
elif [ -n "$unit" ]; then
  path=$(systemctl show --value -p ExecStart $unit | sed -n 's/^{ path=\\([^;]*\\/skein\\) ;.*/\\1/p')
  binary=$path
fi
path=$(readlink -f "$path" || true)`;

const DESCRIBE = `sum=$(sha256sum <"$binary" | cut -c-64)
echo "sha256=$sum"
echo "version=$(timeout 60 "$binary" --version 2>&1 </dev/null | head -n 1)"`;

const INSPECT = `${FIND_BINARY}
[ -f "$binary" ] || exit 0
${DESCRIBE}
echo "unit=$unit"; echo "path=$path"; echo "pid=$pid"
if dpkg-query -L skein 2>/dev/null | grep -qxF "$path"; then echo packaged=yes; fi
sed -n "s/^$sum /package=/p" ${WORK_DIR}/installed 2>/dev/null || true`;

/** A traffic process offers its listeners until a successor has taken them. */
const FIND_OTHER_BUILDS = `${FIND_BINARY}
for each in $(ls ${TRAFFIC_DIR} 2>/dev/null | grep '\\.listeners$' | cut -d. -f1 | uniq); do
  if grep -qse ${TRAFFIC_ARGUMENT} /proc/$each/cmdline; then
    [ /proc/$each/exe -ef "$binary" ] || cmp -s /proc/$each/exe "$binary" || echo other=$each
  fi
done`;

/** The `install` of uutils fails for a running binary that was replaced, if the target exists. */
const copyBinary = (name: string): string =>
  `rm -f ${WORK_DIR}/${name}; install -m 755 "$binary" ${WORK_DIR}/${name}`;

export class UpgradeHost extends ClaimedHost {
  /** Changes nothing. @throws CommandError if the node runs in another way */
  async inspect(): Promise<Installation> {
    const output = await this.run('inspect the installation', INSPECT);
    const build = buildOf(valueOf(output, 'version'));
    if (build === undefined) {
      throw new CommandError(
        `neither skein-manager.service nor skein-worker.service runs Skein's single binary on ${this.address.text}; upgrade it by hand`,
      );
    }
    return {
      build,
      sha256: valueOf(output, 'sha256'),
      unit: valueOf(output, 'unit'),
      path: valueOf(output, 'path'),
      isRunning: valueOf(output, 'pid') !== '0',
      isPackaged: valueOf(output, 'packaged') !== '',
      packageSha256: valuesOf(output, 'package')[0],
    };
  }

  /** Undefined if only the daemon's own build accepts connections (UPG9). */
  async whyNotHandedOver(): Promise<string | undefined> {
    const output = await this.run('inspect the traffic process', FIND_OTHER_BUILDS);
    if (valueOf(output, 'other') === '') return undefined;
    return `the traffic process of another build still serves the ports of ${this.address.text}`;
  }

  /**
   * Has this manager write a backup into a new directory. Without autolock a random passphrase is stored beside it,
   * as the key of the raft log is.
   * @param unlockKey empty without autolock
   */
  async backUp({ path }: Installation, directory: string, unlockKey: string): Promise<void> {
    const passphrase = unlockKey
      ? 'cat'
      : 'head -c 32 /dev/urandom | base64 >passphrase; sync passphrase; cat passphrase';
    const script = `umask 077; mkdir -p ${directory}; cd ${directory}
${passphrase} | ${shellQuote(path)} cluster backup ${CLUSTER_FILE} --passphrase-file /dev/stdin ${ownNodeFlag(this.address)} || { rm -r ${directory}; exit 1; }`;
    await this.run('back up the cluster', script, unlockKey);
  }

  /** Uploads the package and runs its binary once. The node is not affected. */
  async stage(upload: Package): Promise<Binary> {
    const script = `${this.asOwner}
mkdir -p ${WORK_DIR}
${copyBinary('next')}
binary=${WORK_DIR}/next
${DESCRIBE}`;
    const output = await stagePackage(this.address, upload, script);
    const printed = valueOf(output, 'version');
    const build = buildOf(printed);
    if (build !== undefined) return { build, sha256: valueOf(output, 'sha256') };
    throw new CommandError(
      `cannot run the binary of ${upload.path} on ${this.address.text}: ${printed || 'it printed no version'}. No node was restarted`,
    );
  }

  /** @param unlockKey empty without autolock */
  async switchBinary(job: Omit<Switch, 'address'>, unlockKey: string): Promise<JobResult> {
    const script = `${this.asOwner}
${job.isUndo ? '' : `${FIND_BINARY}\n${copyBinary('previous')}`}
cd ${RUN_DIR}
rm -f result log
printf %s ${shellQuote(switchScript({ ...job, address: this.address }))} >switch
cat >key
[ $(wc -c <key) = ${unlockKey.length} ] && systemd-run --quiet --collect --unit ${SWITCH_UNIT} /bin/sh ${RUN_DIR}/switch || { rm key; exit 1; }`;
    await this.run('restart the node', script, unlockKey);
    return this.untilIdle();
  }

  /** A Debian package is installed only now that its binary has proved to work. Its scripts restart nothing then. */
  async finish(upload: Package, { sha256 }: Binary): Promise<void> {
    if (upload.kind === 'deb') {
      await this.requireClaim();
      await installPackage(this.address, upload);
    }
    const script = `${this.asOwner}
mkdir -p ${WORK_DIR}; cd ${WORK_DIR}
rm -f next previous stopped
${NEEDRESTART_SCRIPT}
echo ${shellQuote(`${sha256} ${upload.sha256}`)} >installed`;
    await this.run('finish the upgrade', script);
  }
}

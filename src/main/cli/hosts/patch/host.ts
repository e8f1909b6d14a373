/** What `cluster patch` does on one host, over SSH. */
import { existsSync, readFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { shellQuote } from '../../../../shared/kit/shell-quote.ts';
import { FACTS, hasFact } from '../../../../shared/model/nodes/facts.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { SshAddress } from '../../../cluster/ssh/address.ts';
import { runScript } from '../../../cluster/ssh/script.ts';
import { CommandError } from '../../command-error.ts';
import { valuesOf } from '../../setup/facts.ts';
import { SHELL_FUNCTIONS } from '../../setup/system-packages.ts';
import { ROLES, unitName } from '../../setup/units.ts';
import { ClaimedHost, valueOf } from '../claim.ts';
import { RUN_DIR, SWITCH_UNIT } from '../switch-script.ts';
import { type Progress, PROGRESS_FILE, progressIn, progressText } from './progress.ts';

export type HostFacts = {
  /** Those that apt would upgrade, install or finish configuring. */
  readonly packages: readonly string[];
  readonly hasChangedSinceBoot: boolean;
  readonly progress: Progress | undefined;
};

/** For the plan's text. */
export type PackageDetails = Pick<HostFacts, 'packages'> & {
  /** The upgrades of Docker and containerd. */
  readonly engines: readonly {
    readonly name: string;
    readonly from: string;
    readonly to: string;
  }[];
  /** Those that are held, or whose upgrade would remove another package. */
  readonly keptBack: readonly string[];
  /** The versions of the kernels that `apt-get autoremove` would remove. */
  readonly oldKernels: readonly string[];
};

/** The result of an installation that has succeeded. */
export const INSTALLED = 'installed';
/** The result of a reboot that systemd has refused. It does so while a program such as apt holds an inhibitor lock. */
export const REFUSED = 'refused';

const BOOT_ID = '/proc/sys/kernel/random/boot_id';
/** /run is empty after a boot. A container keeps the boot ID and uptime of its host. */
const REBOOT_MARKER = `${RUN_DIR}/rebooting`;

/** It keeps held packages, and adds those that an upgrade needs, such as a new kernel. */
const UPGRADE = 'upgrade --with-new-pkgs --no-remove';
const IS_INTERRUPTED = '[ -n "$(ls /var/lib/dpkg/updates)" ]';

const SUPPORT = `if command -v apt-get >/dev/null; then echo apt=yes; fi
if command -v docker >/dev/null; then echo docker=yes; fi
for unit in ${ROLES.map(unitName).join(' ')}; do
  if systemctl is-enabled --quiet $unit 2>/dev/null; then echo enabled=yes; fi
done
echo "machine=$(uname -n) $(cat ${BOOT_ID})"`;

/** By default, apt only warns of a repository that it cannot reach, and the server would look up to date. */
const REFRESH = `${SHELL_FUNCTIONS}
apt_get -o APT::Update::Error-Mode=any update`;

/** Packages are also in these states while another run of apt installs them, so `check` waits for its lock. */
const LIST_BROKEN = `broken() {
  dpkg-query --show --showformat='\${db:Status-Status} \${binary:Package}\\n' | sed -nE 's/^(half-installed|unpacked|half-configured) /broken=/p'
}
[ -z "$(broken)" ] || { apt_get check 2>/dev/null || true; broken; }`;

/** The boot is the start of process 1, which is also true in a container, and after the clock was set. */
const INSPECT = `${SHELL_FUNCTIONS}
${LIST_BROKEN}
apt_get -o quiet=1 --simulate ${UPGRADE}
printf '%s\\n' "$said" | sed -nE 's/^(Inst|Conf) ([^ ]*).*/package=\\2/p'
printf '%s\\n' "$said" | sed -nE 's/^Inst (docker\\.io|docker-ce|containerd|containerd\\.io) \\[([^]]*)\\] \\(([^ ]*).*/engine=\\1 \\2 \\3/p'
printf '%s\\n' "$said" | sed -n '/ kept back:$/,/^[^ ]/s/^  */kept=/p'
apt-get --simulate autoremove 2>/dev/null | sed -nE 's/^Remv linux-image-([0-9][^ ]*).*/kernel=\\1/p'
ticks=$(sed 's/.*) //' /proc/1/stat | cut -d' ' -f20)
boot=$(($(sed -n 's/^btime //p' /proc/stat) + ticks / $(getconf CLK_TCK)))
changed=$(stat -c %Y /var/lib/dpkg/status)
if [ $changed -gt $boot ] || ${IS_INTERRUPTED}; then echo changed=yes; fi
[ ! -e ${PROGRESS_FILE} ] || cat ${PROGRESS_FILE}`;

/** apt refuses to download after an interrupted installation, which `INSTALL` finishes first. */
const DOWNLOAD = `${SHELL_FUNCTIONS}
${IS_INTERRUPTED} || apt_get --download-only ${UPGRADE}`;

/** apt goes on with other packages after one has failed, so the end of its output may lack the cause. */
const INSTALL = `exec >${RUN_DIR}/log 2>&1
export LC_ALL=C
${SHELL_FUNCTIONS}
if ${IS_INTERRUPTED}; then
  DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 dpkg --force-confold --configure -a
fi
if (apt_get ${UPGRADE}) 2>${RUN_DIR}/apt; then sync && echo ${INSTALLED} >${RUN_DIR}/result
else grep -m 1 -B 8 -A 2 '^dpkg: error' ${RUN_DIR}/apt || cat ${RUN_DIR}/apt; fi`;

/** The first pause lets the SSH command return. The second keeps the host busy until it shuts down. */
const REBOOT = `exec >${RUN_DIR}/log 2>&1
sleep 2
if systemctl reboot; then sleep 60; else echo ${REFUSED} >${RUN_DIR}/result; fi`;

const TEST_NAME = 'skein-start-test';

/**
 * The image has only the host's shell and its libraries, so the test needs no registry. It uses the node's engine.
 * A task also needs nftables for its networks, which an idle node may not notice.
 */
const TEST_CONTAINER = `export DOCKER_HOST="$(cat /etc/default/skein-* 2>/dev/null | sed -nE '/^#/d; s/.*(--engine-addr[= ]|DOCKER_HOST=)"?([^ "]*).*/\\2/p' | tail -n 1)"
engine() { timeout 60 docker "$@" || { echo "docker $1 has failed with exit code $?" >&2; return 1; }; }
clean() { engine rm --force ${TEST_NAME} || true; engine rmi ${TEST_NAME} || true; }
start() {
  if nft=$(PATH=$PATH:/usr/sbin command -v nft) && ! why=$($nft list tables 2>&1); then echo "nft does not work: $why" >&2; return 1; fi
  tar -ch /bin/sh $(ldd /bin/sh | grep -o '/[^ ]*') 2>/dev/null | engine import - ${TEST_NAME} &&
    engine run --name ${TEST_NAME} --pull never ${TEST_NAME} /bin/sh -c :
}
clean >/dev/null 2>&1
said=$(start 2>&1 >/dev/null) || printf '%s\\n' "$said" | sed 's/^/error=/'
clean >/dev/null 2>&1`;

const startJob = (script: string): string => `cd ${RUN_DIR}
rm -f result log
printf %s ${shellQuote(script)} >job
systemd-run --quiet --collect --unit ${SWITCH_UNIT} /bin/sh ${RUN_DIR}/job`;

const ownMachine = (): string =>
  existsSync(BOOT_ID) ? `${hostname()} ${readFileSync(BOOT_ID, 'utf8').trim()}` : '';

export class PatchHost extends ClaimedHost {
  readonly #nodeId: string;
  readonly #hasDocker: boolean;
  readonly #report: (line: string) => void;

  /** @param report receives what apt waits for */
  constructor(address: SshAddress, owner: string, node: Node, report: (line: string) => void) {
    super(address, owner);
    this.#nodeId = node.id;
    this.#hasDocker = hasFact(node, FACTS.runtime, 'docker');
    this.#report = report;
  }

  #apt(action: string, script: string): Promise<string> {
    return runScript(this.address, script, { action, asRoot: true, report: this.#report });
  }

  /** @throws CommandError if the command cannot patch this host */
  async requireSupport(): Promise<void> {
    const output = await this.run('inspect the system', SUPPORT);
    if (valueOf(output, 'apt') === '')
      throw new CommandError(
        'its system does not use apt; patch it by hand (docs/guides/upgrades.md)',
      );
    if (valueOf(output, 'enabled') === '') {
      throw new CommandError(
        'Skein would not start after a reboot, because neither skein-manager.service nor skein-worker.service is enabled',
      );
    }
    if (this.#hasDocker && valueOf(output, 'docker') === '')
      throw new CommandError(
        'it lacks the docker command, which tests it after the patch; install docker-cli or docker-ce-cli',
      );
    if (valueOf(output, 'machine') === ownMachine())
      throw new CommandError('its reboot would end this command; run it on another machine');
  }

  async refreshLists(): Promise<void> {
    await this.#apt('refresh the package lists', REFRESH);
  }

  /** Changes nothing. @throws CommandError if a package is broken, and no earlier run can have left it so */
  async inspect(): Promise<HostFacts & PackageDetails> {
    const output = await this.#apt('list the upgrades', INSPECT);
    const progress = progressIn(output, this.#nodeId);
    const broken = valuesOf(output, 'broken');
    if (broken.length > 0 && progress === undefined)
      throw new CommandError(
        `an earlier installation of ${broken.join(', ')} has failed, so the upgrade would fail too; run "dpkg --configure -a" there, and correct what it reports`,
      );
    const wordsOf = (key: string): string[][] => valuesOf(output, key).map((row) => row.split(' '));
    return {
      packages: [...new Set(valuesOf(output, 'package'))],
      engines: wordsOf('engine').map(([name = '', from = '', to = '']) => ({ name, from, to })),
      keptBack: wordsOf('kept').flat(),
      oldKernels: valuesOf(output, 'kernel'),
      hasChangedSinceBoot: valueOf(output, 'changed') !== '',
      progress,
    };
  }

  /** Starts and removes a container. Undefined if that works, or if the node runs its tasks without Docker. */
  async whyNoContainer(): Promise<string | undefined> {
    if (!this.#hasDocker) return undefined;
    const errors = valuesOf(await this.run('start a test container', TEST_CONTAINER), 'error');
    return errors.find((line) => line !== '' && !line.startsWith('WARNING'));
  }

  /** Releases the claim's lock first, so that a slow download does not block a later run. */
  async download(): Promise<void> {
    await this.#apt('download the packages', `${this.asOwner}\nexec 9>&-\n${DOWNLOAD}`);
  }

  async saveProgress(progress: Progress): Promise<void> {
    const text = progressText(this.#nodeId, progress);
    const script = `${this.asOwner}
cat >${PROGRESS_FILE}.next
[ $(wc -c <${PROGRESS_FILE}.next) = ${Buffer.byteLength(text)} ]
sync ${PROGRESS_FILE}.next
mv ${PROGRESS_FILE}.next ${PROGRESS_FILE}
sync "$(dirname ${PROGRESS_FILE})"`;
    await this.run('save the progress', script, text);
  }

  async clearProgress(): Promise<void> {
    await this.run('finish the upgrade', `${this.asOwner}\nrm -f ${PROGRESS_FILE}`);
  }

  /** `jobResult` says when it has ended. */
  async beginInstall(): Promise<void> {
    await this.run('install the packages', `${this.asOwner}\n${startJob(INSTALL)}`);
  }

  /** `jobResult` says if it was refused. */
  async beginReboot(): Promise<void> {
    await this.run('reboot', `${this.asOwner}\ntouch ${REBOOT_MARKER}\n${startJob(REBOOT)}`);
  }

  /** Undefined once the host has booted since `beginReboot`, and has started Skein. */
  async whyNotBooted(): Promise<string | undefined> {
    const script = `if [ -e ${REBOOT_MARKER} ]; then echo old=yes; sed 's/^/log=/' ${RUN_DIR}/log 2>/dev/null || true; fi
if systemctl is-active --quiet ${ROLES.map(unitName).join(' ')}; then echo running=yes; fi`;
    const output = await this.run('log in', script);
    if (valueOf(output, 'old') !== '')
      return ['it has not rebooted', ...valuesOf(output, 'log')].join(': ');
    return valueOf(output, 'running') === ''
      ? 'it has booted, but Skein has not started'
      : undefined;
  }
}

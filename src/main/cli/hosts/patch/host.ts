/** What `cluster patch` does on one host, over SSH. */
import { existsSync, readFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { shellQuote } from '../../../../shared/kit/shell-quote.ts';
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

/** The result of an installation that has succeeded. */
export const INSTALLED = 'installed';

const BOOT_ID = '/proc/sys/kernel/random/boot_id';
/** /run is empty after a boot. A container keeps the boot ID and uptime of its host. */
const REBOOT_MARKER = `${RUN_DIR}/rebooting`;

/** It keeps held packages, and adds those that an upgrade needs, such as a new kernel. */
const UPGRADE = 'upgrade --with-new-pkgs --no-remove';
const IS_INTERRUPTED = '[ -n "$(ls /var/lib/dpkg/updates)" ]';

const SUPPORT = `if command -v apt-get >/dev/null; then echo apt=yes; fi
for unit in ${ROLES.map(unitName).join(' ')}; do
  if systemctl is-enabled --quiet $unit 2>/dev/null; then echo enabled=yes; fi
done
echo "machine=$(uname -n) $(cat ${BOOT_ID})"`;

/** By default, apt only warns of a repository that it cannot reach, and the server would look up to date. */
const REFRESH = `${SHELL_FUNCTIONS}
apt_get -o APT::Update::Error-Mode=any update`;

/** The boot is the start of process 1, which is also true in a container, and after the clock was set. */
const INSPECT = `${SHELL_FUNCTIONS}
apt_get --simulate ${UPGRADE}
printf '%s\\n' "$said" | sed -n 's/^\\(Inst\\|Conf\\) \\([^ ]*\\).*/package=\\2/p'
ticks=$(sed 's/.*) //' /proc/1/stat | cut -d' ' -f20)
boot=$(($(sed -n 's/^btime //p' /proc/stat) + ticks / $(getconf CLK_TCK)))
changed=$(stat -c %Y /var/lib/dpkg/status)
if [ $changed -gt $boot ] || ${IS_INTERRUPTED}; then echo changed=yes; fi
[ ! -e ${PROGRESS_FILE} ] || cat ${PROGRESS_FILE}`;

/** apt refuses to download after an interrupted installation, which `INSTALL` finishes first. */
const DOWNLOAD = `${SHELL_FUNCTIONS}
${IS_INTERRUPTED} || apt_get --download-only ${UPGRADE}`;

const INSTALL = `exec >${RUN_DIR}/log 2>&1
export LC_ALL=C
${SHELL_FUNCTIONS}
if ${IS_INTERRUPTED}; then
  DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 dpkg --force-confold --configure -a
fi
apt_get ${UPGRADE} && sync && echo ${INSTALLED} >${RUN_DIR}/result`;

/** The first pause lets the SSH command return. The second keeps the host busy until it shuts down. */
const REBOOT = `exec >${RUN_DIR}/log 2>&1
sleep 2
systemctl reboot && sleep 60`;

const startJob = (script: string): string => `cd ${RUN_DIR}
rm -f result log
printf %s ${shellQuote(script)} >job
systemd-run --quiet --collect --unit ${SWITCH_UNIT} /bin/sh ${RUN_DIR}/job`;

const ownMachine = (): string =>
  existsSync(BOOT_ID) ? `${hostname()} ${readFileSync(BOOT_ID, 'utf8').trim()}` : '';

export class PatchHost extends ClaimedHost {
  readonly #nodeId: string;
  readonly #report: (line: string) => void;

  /** @param report receives what apt waits for */
  constructor(address: SshAddress, owner: string, nodeId: string, report: (line: string) => void) {
    super(address, owner);
    this.#nodeId = nodeId;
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
    if (valueOf(output, 'machine') === ownMachine())
      throw new CommandError('its reboot would end this command; run it on another machine');
  }

  async refreshLists(): Promise<void> {
    await this.#apt('refresh the package lists', REFRESH);
  }

  /** Changes nothing. */
  async inspect(): Promise<HostFacts> {
    const output = await this.#apt('list the upgrades', INSPECT);
    return {
      packages: [...new Set(valuesOf(output, 'package'))],
      hasChangedSinceBoot: valueOf(output, 'changed') !== '',
      progress: progressIn(output, this.#nodeId),
    };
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

/** A node's systemd unit, and the script that configures and starts it. */
import { shellQuote } from '../../../shared/kit/shell-quote.ts';

export const ROLES = ['manager', 'worker'] as const;
export type Role = (typeof ROLES)[number];

export const unitName = (role: Role): string => `skein-${role}`;

export const ADVERTISE_VARIABLE = 'SKEIN_ADVERTISE_ADDR';

/** Precedes the join token in the unit's environment file. Both are removed when the node is ready. */
export const JOINING_NOTE = '# skein node add removes the join token when the node is ready.';

/** The unit of packaging/systemd, which the binary does not contain. A test keeps them equal. */
export const unitText = (role: Role, binary: string): string => `[Unit]
Description=Skein ${role}
Wants=network-online.target
After=network-online.target docker.service

[Service]
# SKEIN_OPTIONS and SKEIN_JOIN_TOKEN
EnvironmentFile=-/etc/default/skein-${role}
Environment=HOME=/root
Type=notify
WatchdogSec=30
ExecStart=${binary} ${role} $SKEIN_OPTIONS
Restart=on-failure
RestartSec=2
# Skein lowers its own OOM score. The kill of a child process must not stop the unit.
OOMPolicy=continue
# Keep process tasks running while Skein restarts.
KillMode=process
Delegate=yes
# The cgroups of process tasks are created next to this subgroup (systemd 254 or later).
DelegateSubgroup=daemon
TasksMax=infinity
LimitNOFILE=1048576
TimeoutStopSec=60

[Install]
WantedBy=multi-user.target
`;

const withoutToken = (file: string): string =>
  `sed -e '/^SKEIN_JOIN_TOKEN=/d' -e '/^${JOINING_NOTE}$/d' ${file}`;

/** The lines for the environment file, which `configureScript` reads from standard input. */
export const environmentLines = (options: readonly string[], token: string | undefined): string =>
  `SKEIN_OPTIONS="${options.join(' ')}"\n` +
  (token === undefined ? '' : `${JOINING_NOTE}\nSKEIN_JOIN_TOKEN=${token}\n`);

/** Keeps the file's other variables, and different earlier options as a comment. Disables the other role's unit. */
export function configureScript(role: Role): string {
  const other = unitName(role === 'manager' ? 'worker' : 'manager');
  return `umask 077
mkdir -p -m 755 /etc/default
file=/etc/default/${unitName(role)}
lines=$(cat)
options=$(echo "$lines" | head -n 1)
touch $file
rm -f $file.new
{ ${withoutToken('$file')} | grep -vxF "$options" | sed 's/^SKEIN_OPTIONS=/#&/; /^${ADVERTISE_VARIABLE}=/d'; echo "$lines"; } > $file.new
mv $file.new $file
if systemctl cat ${other} >/dev/null 2>&1; then systemctl disable --quiet --now ${other}; fi`;
}

export const NEEDRESTART_PATH = '/etc/needrestart/conf.d/skein.conf';

/** The file of packaging/needrestart. Ubuntu would restart all nodes in the same hour after an update of libc (SET42). */
export const NEEDRESTART_TEXT = `# Managers that restart together lose their quorum, so restart one node at a time yourself.
$nrconf{override_rc}{qr(^skein-)} = 0;
`;

/** Also where needrestart may be installed later. An existing file is the user's. */
export const NEEDRESTART_SCRIPT = `if [ ! -e ${NEEDRESTART_PATH} ] && { [ -d /etc/needrestart ] || [ -d /etc/apt ]; }; then
  (umask 022; mkdir -p /etc/needrestart/conf.d; printf %s ${shellQuote(NEEDRESTART_TEXT)} > ${NEEDRESTART_PATH})
fi`;

/**
 * systemd may not run a binary that was moved from a home directory and kept its SELinux label (SET42).
 * Outside /usr, the default label may be the wrong one.
 */
const relabelScript = (
  binary: string,
): string => `if selinuxenabled 2>/dev/null && command -v restorecon >/dev/null; then
  restorecon -i /etc/systemd/system/$unit.service /etc/default/$unit ${binary.startsWith('/usr/') ? shellQuote(binary) : ''}
fi`;

/** Installs the unit unless the host has it, and does not wait for it to start. */
export const startScript = (role: Role, binary: string): string => `umask 022
unit=${unitName(role)}
if ! systemctl cat $unit >/dev/null 2>&1; then
  printf %s ${shellQuote(unitText(role, binary))} > /etc/systemd/system/$unit.service
fi
${NEEDRESTART_SCRIPT}
${relabelScript(binary)}
systemctl daemon-reload
systemctl enable --quiet $unit
systemctl stop $unit
systemctl reset-failed $unit 2>/dev/null || true
systemctl start --no-block $unit`;

export const removeTokenScript = (): string => `umask 077
for file in ${ROLES.map((role) => `/etc/default/${unitName(role)}`).join(' ')}; do
  if grep -qsxF ${shellQuote(JOINING_NOTE)} $file; then
    ${withoutToken('$file')} > $file.new
    mv $file.new $file
  fi
done`;

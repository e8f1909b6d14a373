/** The programs of the test's image, and the scripts with which a container reports what it observes. */
import { type App, isServer, isWritable, type Mount, mountsOf, type Service } from './app.ts';
import { CONF_FILES, TARGETS, USER_ID } from './files.ts';
import { type Kind, type Observation, OWN_FILES, type Phase, PHASES } from './observation.ts';

/** By path in the image. */
export const PROGRAMS: Readonly<Record<string, string>> = {
  // serve PORT START_SECONDS
  'bin/serve': `trap '[ ! -e /tmp/busy ] || sleep 1; exit 0' TERM; trap 'exit 0' USR1; trap 'exit 1' USR2
{ sleep "$2"; exec httpd -f -p "0.0.0.0:$1" -h /www; } &
wait`,
  // once EXIT_CODE
  'bin/once': `sleep 1; touch "${TARGETS.volume}/mark.$SERVICE.0.0"; exit "$1"`,
  'www/cgi-bin/name': String.raw`printf 'Content-Type: text/plain\r\n\r\n%s' "$SERVICE"`,
  'www/cgi-bin/visitor': String.raw`printf 'Content-Type: text/plain\r\n\r\n%s' "$REMOTE_ADDR"`,
};

/** Makes a server take a second to stop. */
export const BUSY_SCRIPT = 'touch /tmp/busy';

export const crashScript = (exitCode: number): string => `kill -USR${exitCode + 1} 1`;

/** A report has one line for each observation: kind, subject and value, separated by tabs. */
const FUNCTIONS = String.raw`report() { printf '%s\t%s\t%s\n' "$1" "$2" "$3"; }
can() { if (eval "$1") >/dev/null 2>&1; then echo yes; else echo no; fi; }
ask() {
  for attempt in $(seq "$3"); do
    timeout 10 wget -qO- "http://$1:$2/cgi-bin/name" 2>/dev/null && return
    sleep 0.5
  done
  echo no answer
}`;

const report = (kind: Kind, subject: string, command: string): string =>
  `report ${kind} '${subject}' "$(${command})"`;

/** When Docker restarts a container, its tmpfs gets the mode 755, whatever the options say. Skein need not do that. */
const isTried = ({ kind }: Mount, phase: Phase): boolean =>
  kind !== 'tmpfs' || phase === 'first deploy';

/** Waits until the container serves, and leaves a mark wherever it can. Read-only mounts are tried too. */
export function writeScript(app: App, service: Service, phase: Phase, replica: number): string {
  const mark = `mark.${service.name}.${PHASES.indexOf(phase)}.${replica}`;
  const mounts = mountsOf(app, service).filter((mount) => isTried(mount, phase));
  const writes = mounts.flatMap(({ kind }) => {
    const path = TARGETS[kind];
    if (kind === 'file') return report('write', path, `can 'echo ${mark} >>${path}'`);
    const create = report('write', path, `can 'touch ${path}/${mark}'`);
    const existing = `${path}/sites/default.conf`;
    if (kind !== 'directory') return create;
    return [create, report('write', existing, `can 'echo ${mark} >>${existing}'`)];
  });
  return [
    FUNCTIONS,
    report('name', 'itself', `ask 127.0.0.1 ${service.port} 120`),
    `touch ${OWN_FILES}/${mark}`,
    ...writes,
  ].join('\n');
}

/** The names at which Compose makes a service reachable. */
function namesOf(app: App, service: Service): readonly string[] {
  const { name, alias, hostname, containerName, replicas } = service;
  const numbered = Array.from({ length: replicas }, (_, at) => `${app.name}-${name}-${at + 1}`);
  return [name, alias ?? [], hostname ?? [], containerName ?? numbered].flat();
}

const marks = (subject: string, command: string): string =>
  `for mark in $(${command} 2>/dev/null | grep ^mark); do report data ${subject} "$mark"; done`;

function mountProbes(app: App, service: Service, phase: Phase): readonly string[] {
  // Root can use a file of any owner, and everyone can read a public one.
  const owner = (path: string, matters: boolean): readonly string[] =>
    matters && service.user !== undefined
      ? [report('owner', path, `can '[ $(stat -Lc %u ${path}) = ${USER_ID} ]'`)]
      : [];
  const file = (path: string, mode: number, isWritten: boolean): readonly string[] => [
    report('content', path, `grep '^# ' ${path} 2>&1`),
    // Writing is tried, so its bits are left out.
    report('mode', path, `stat -Lc %A ${path} | tr w -`),
    report('execute', path, `can ${path}`),
    ...owner(path, isWritten || (mode & 0o004) === 0),
    marks(path, `cat ${path}`),
  ];
  return mountsOf(app, service).flatMap((mount) => {
    const path = TARGETS[mount.kind];
    if (mount.kind === 'file') return file(path, app.fileMode, isWritable(mount));
    const common = [marks(path, `ls ${path}`), ...owner(path, isWritable(mount))];
    if (mount.kind === 'directory') {
      const files = Object.entries(CONF_FILES);
      return common.concat(
        files.flatMap(([name, mode]) => file(`${path}/${name}`, mode, isWritable(mount))),
      );
    }
    if (mount.kind !== 'tmpfs' || !isTried(mount, phase)) return common;
    return common.concat(
      report('mode', path, `stat -c '%a %u:%g' ${path}`),
      report('execute', path, `can 'cp /www/cgi-bin/name ${path} && ${path}/name'`),
    );
  });
}

/** @param running the services that have a container, whose names are tried */
export function readScript(
  app: App,
  service: Service,
  phase: Phase,
  running: ReadonlySet<string>,
): string {
  const names = app.services
    .filter((other) => isServer(other) && running.has(other.name))
    .flatMap((other) => {
      const isBeside = service.networkOf === other.name || other.networkOf === service.name;
      const hosts = other.networkOf === undefined ? namesOf(app, other) : [];
      return [...hosts, ...(isBeside ? ['localhost'] : [])].map(
        // Another node learns of a new task a moment after the leader.
        (host) => `${report('name', `${other.name} ${host}`, `ask ${host} ${other.port} 10`)} &`,
      );
    });
  const variables = ['VALUE_RELEASE', ...Object.keys(service.environment)];
  return [
    FUNCTIONS,
    ...names,
    report('hostname', '', 'hostname'),
    ...variables.map((name) => report('variable', name, `printf %s "$${name}"`)),
    marks(OWN_FILES, `ls ${OWN_FILES}`),
    ...mountProbes(app, service, phase),
    'wait',
  ].join('\n');
}

const REPORTED: readonly Kind[] = [
  'hostname',
  'name',
  'variable',
  'content',
  'mode',
  'owner',
  'execute',
  'write',
  'data',
];

/** The observations of one container. */
export function parseReport(text: string, phase: Phase, service: string): readonly Observation[] {
  const lines = text.split('\n').filter(Boolean);
  const all = lines.map((line): Observation => {
    const [word, subject = '', value = ''] = line.split('\t');
    const kind = REPORTED.find((each) => each === word);
    if (kind === undefined) throw new Error(`cannot read the report of ${service}: ${line}`);
    const common = { phase, service, kind, subject, value };
    if (kind === 'name' && subject.includes(' ')) {
      const [owner = '', host = ''] = subject.split(' ');
      return { ...common, subject: host, source: { service: owner, phase } };
    }
    if (kind !== 'data') return common;
    const [, writer = '', at] = value.split('.');
    const source = { service: writer, phase: PHASES[Number(at)] ?? phase };
    return { ...common, source, value: 'a mark' };
  });
  // A shared tmpfs is emptied when no container uses it, so older marks depend on the timing.
  return all.filter(
    ({ kind, subject, source }) =>
      kind !== 'data' || subject !== TARGETS['shared-tmpfs'] || source?.phase === phase,
  );
}

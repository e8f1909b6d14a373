/** For each role and each kind of setting, a plan says what the deploy would do. */
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Config } from '@oclif/core';
import { Nodes, STEADY_LEADER } from '../../../../test/support/nodes.ts';
import { RUNS_LONG } from '../../../../test/support/long.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { TOKEN_ROLES } from '../../../shared/model/tokens.ts';
import { connect, createToken } from '../../api.ts';
import { configOf } from '../../cli/images/testing/archives.ts';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import { Channel } from '../../cluster/rpc/client.ts';
import { COMMANDS } from '../../commands/index.ts';

process.env['DOCKER_SERVICE_PREFER_OFFLINE_IMAGE'] = '1';

const service = (keys: string, top = ''): string =>
  `services: { web: { image: app, deploy: { replicas: 0 }, ${keys} } }\n${top}`;
const volume = (keys: string, top = ''): string =>
  service('volumes: [v:/v]', `volumes: { v: { x-skein: { ${keys} } } }\n${top}`);
const network = (name: string, keys = ''): string =>
  service(`networks: [${name}]`, `networks: { ${name}: { ${keys} } }`);
const payload = (kind: string, keys: string): string =>
  service(`${kind}: [p]`, `${kind}: { p: { ${keys} } }`);
const port = (published: number): string =>
  service(`ports: [{ target: 80, published: ${published}, mode: host }]`);
const BACKUP = 'x-skein: { backup: { to: vault } }';
const OWN_DIRECTORY = 'volumes: { dir-one: { labels: [com.skein.directory=0:0:755] } }';
const sending = (path: string): string => service(`volumes: ["./${path}:/conf"]`);

type Kind = {
  /** An admin deploys these in order. */
  readonly before: string | readonly string[];
  readonly after: string;
  readonly needsAdmin?: true;
};

const KINDS: Readonly<Record<string, Kind>> = {
  'a variable': { before: service('environment: [A=1]'), after: service('environment: [A=2]') },
  'a stored image': {
    before: service('').replace('app', 'STORED'),
    after: service('user: b').replace('app', 'STORED'),
  },
  'a capability': { before: service(''), after: service('cap_add: [NET_ADMIN]'), needsAdmin: true },
  'a port': { before: port(8080), after: port(8081), needsAdmin: true },
  'a route': {
    before: service('x-skein: { routes: [{ host: a.test, port: 80, tls: "off" }] }'),
    after: service('x-skein: { routes: [{ host: b.test, port: 80, tls: "off" }] }'),
    needsAdmin: true,
  },
  'a network': { before: network('a'), after: network('b') },
  'a subnet': {
    before: network('a'),
    after: network('b', 'ipam: { config: [{ subnet: 10.99.0.0/24 }] }'),
    needsAdmin: true,
  },
  ...Object.fromEntries(
    ['secrets', 'configs'].flatMap((kind): [string, Kind][] => {
      const before = payload(kind, 'content: a');
      const labelled = payload(kind, 'content: a, labels: [com.skein.future=1]');
      const named = payload(kind, 'content: a, name: foreign');
      return [
        [`the data of ${kind}`, { before, after: payload(kind, 'content: b') }],
        [`reserved labels of ${kind}`, { before, after: labelled, needsAdmin: true }],
        [`names of ${kind}`, { before, after: named, needsAdmin: true }],
      ];
    }),
  ),
  'sent files': {
    before: [service('volumes: [dir-one:/conf]', OWN_DIRECTORY), sending('one')],
    after: sending('one').replace('/conf', '/other'),
  },
  "a volume's mode": { before: volume('mode: pinned'), after: volume('mode: follow') },
  "a volume's copies": {
    before: volume('backup: { to: vault }, copies: { count: 1 }'),
    after: volume('backup: { to: vault }, copies: { count: 2 }'),
  },
  "a volume's backups": {
    before: volume('backup: { to: vault }'),
    after: volume('backup: { to: other }'),
    needsAdmin: true,
  },
  "a stack's copies": {
    before: volume('', 'x-skein: { copies: { count: 1 } }'),
    after: volume('', 'x-skein: { copies: { count: 2 } }'),
  },
  "a stack's backups": {
    before: volume('', BACKUP),
    after: volume('', BACKUP.replace('vault', 'other')),
    needsAdmin: true,
  },
  "the end of a stack's backups": {
    before: volume('', BACKUP),
    after: volume(''),
    needsAdmin: true,
  },
};

/** Each of these is checked in the same way as a kind that CI has. */
const LONG_KINDS = /configs|^a (?:variable|port|subnet)$|volume's (?:mode|copies)/;

test('[TOK34] [MNG106] plans and deploys agree', async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-plans-'));
  const nodes = new Nodes(directory.path, STEADY_LEADER);
  await using running = new AsyncDisposableStack();
  running.defer(() => nodes.stop('a'));
  await nodes.start('a');
  const root = nodes.socket('a');
  using admin = connect(root);
  using channel = new Channel({ to: 'socket', path: root });
  const config = await Config.load(join(import.meta.dirname, '../../../..'));
  const file = join(directory.path, 'compose.yaml');
  mkdirSync(join(directory.path, 'one'));
  writeFileSync(join(directory.path, 'one/a'), 'a');

  async function socketOf(role: (typeof TOKEN_ROLES)[number], stack: string): Promise<string> {
    const name = `${role}-${stack || 'all'}`;
    await createToken(admin, { name, role, stack });
    const paths = channel.service('TokenSockets').Open({ name });
    const first = await paths[Symbol.asyncIterator]().next();
    return first.done === true ? assert.fail() : first.value.path;
  }
  const unlimited = [await socketOf('viewer', ''), await socketOf('operator', '')];

  for (const [at, [title, { before, after, needsAdmin }]] of Object.entries(KINDS).entries()) {
    if (!RUNS_LONG && LONG_KINDS.test(title)) continue;
    const stack = `s${at}`;
    async function run(socket: string, id: 'stack:diff' | 'stack:deploy', ...flags: string[]) {
      const Command = await COMMANDS[id]();
      const terminal = new FakeTerminal();
      const words = [`--socket=${socket}`, '-c', file, ...flags, stack];
      const error = await Object.assign(new Command(words, config), { terminal })
        .run()
        .then(() => '', whyOf);
      return { error, out: terminal.stdout, err: terminal.stderr };
    }
    const configs = [configOf([], 'amd64')];
    const { image } = await admin.images.Commit({
      name: `${stack}/web`,
      configs,
      tag: 'latest',
    });
    const [tag = ''] = image?.reference.split('@') ?? [];
    const write = (text: string): void => writeFileSync(file, text.replace('STORED', tag));
    const diff = (socket: string) => run(socket, 'stack:diff', '--format=json');
    const deploy = (socket: string) => run(socket, 'stack:deploy', '--detach', '--yes');

    await t.test(title, async () => {
      const deployer = await socketOf('deployer', stack);
      const all = [...unlimited];
      for (const role of TOKEN_ROLES)
        if (role !== 'deployer') all.push(await socketOf(role, stack));
      // In CI, the readers take turns.
      const readers = RUNS_LONG ? all : all.slice(at % all.length).slice(0, 1);
      for (const text of [before].flat()) {
        write(text);
        assert.equal((await deploy(root)).error, '');
      }
      const unchanged = await diff(root);
      for (const socket of [deployer, ...readers]) {
        const { error, out, err } = await diff(socket);
        assert.equal(error, '');
        if (socket === deployer || !err.includes('may list them as changed'))
          assert.equal(out, unchanged.out);
      }
      assert.equal((await deploy(deployer)).error, '');

      write(after);
      const full = await diff(root);
      assert.notEqual(full.out, unchanged.out);
      assert.doesNotMatch(full.err, /not compared/);
      for (const socket of readers) {
        const { error, out, err } = await diff(socket);
        assert.equal(error, '');
        if (!err.includes('were not compared')) assert.equal(out, full.out);
        assert.match((await deploy(socket)).error, /needs the role deployer/);
      }
      const planned = await run(deployer, 'stack:deploy', '--dry-run');
      assert.match(planned.error, needsAdmin ? /an admin must deploy this once$/ : /^$/);
      assert.equal((await diff(deployer)).error, planned.error);
      assert.equal((await diff(root)).out, full.out, 'nothing has changed so far');
      assert.equal((await deploy(deployer)).error, planned.error);
      if (needsAdmin) assert.equal((await diff(root)).out, full.out, 'a refusal changes nothing');
      else assert.doesNotMatch((await diff(root)).out, /"(?:created|updated)"/);
    });
  }
});

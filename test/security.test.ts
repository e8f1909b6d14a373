/**
 * Who may call what: every call of a real manager, asked by everybody, at both of its entrances.
 * docs/reference/permissions.md has the resulting tables; `UPDATE=1` regenerates them.
 */
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { connect, createToken, type TokenOptions } from '../src/main/api.ts';
import { joinCluster } from '../src/main/cluster/ca/bootstrap.ts';
import { KeyFiles } from '../src/main/cluster/ca/key-files.ts';
import type { SecurityContext } from '../src/main/cluster/ca/security-context.ts';
import { realEnv } from '../src/main/env.ts';
import { silentLog } from '../src/main/log.ts';
import type { Node } from '../src/main/runtime/node/node.ts';
import { Role } from '../src/main/cluster/rpc/authorise.ts';
import type { Access } from '../src/shared/model/tokens.ts';
import type { CallOptions } from '../src/shared/rpc/service.ts';
import { Channel } from '../src/main/cluster/rpc/client.ts';
import { Code, RpcError } from '../src/shared/rpc/errors.ts';
import type { Method, ServiceName } from '../src/shared/rpc/service.ts';
import { PAGES, TERMINAL_PAGE } from '../src/shared/console/protocol.ts';
import { SERVICES } from '../src/shared/wire/gen/services.ts';
import { NodeRole, TaskState } from '../src/shared/wire/gen/types.ts';
import { LISTENER_ROUTES } from '../src/workers/http/listener-routes.ts';
import { HttpApi, startWithConsole } from './support/http-api.ts';
import { CALL, Nodes, TIMEOUT_MS } from './support/nodes.ts';
import { until } from './support/until.ts';
import { PREVIEW_HEADER } from '../src/shared/rpc/preview-header.ts';

const PAGE = 'docs/reference/permissions.md';
const BEGIN = '<!-- table: made by test/security.test.ts -->\n';
const BEGIN_TOKENS = '<!-- tokens: made by test/security.test.ts -->\n';
const BEGIN_PATHS = '<!-- paths: made by test/security.test.ts -->\n';
const END = '<!-- end of table -->';
/** What is not refused by then was let in, and waits for something to tell: asked twice, if the machine is busy. */
const LET_IN_MS = [250, 2000] as const;
/** A refusal can be late on a busy machine, and a stranger's connection can be closed before it. */
const REFUSAL_MS = [TIMEOUT_MS, TIMEOUT_MS, TIMEOUT_MS] as const;

/** The managers' calls that the certificate alone authorises. SECURITY.md explains why. */
const OPEN_TO_DEMOTED =
  /^(?:(?:Raft|Replication|Health)\.\w+|RaftMembership\.Join|Operations\.(?:Status|ListFeatures))$/;

type Cell = 'yes' | 'no' | '–';
type Asker = { readonly title: string; readonly channel: Channel; readonly metadata?: Forged };
type Forged = NonNullable<CallOptions['metadata']>;
type Call = { readonly service: ServiceName; readonly name: string; readonly method: Method };

const isOne = (name: string): name is ServiceName => Object.hasOwn(SERVICES, name);

function serviceName(text: string): ServiceName {
  return isOne(text) ? text : assert.fail(text);
}

const CALLS: readonly Call[] = Object.entries(SERVICES).flatMap(([service, methods]) =>
  Object.entries(methods).map(([name, method]) => ({
    service: serviceName(service),
    name,
    method,
  })),
);

/** The headers by which a manager says for whom it asks. */
const speakingFor = ({ identity }: SecurityContext): Forged => ({
  forwarded_cert: 'true',
  forwarded_cert_cn: identity.nodeId,
  forwarded_cert_org: identity.organization,
  forwarded_cert_ou: [...identity.roles],
  remote_addr: '127.0.0.1:1',
});

/** Sends an empty request, and does not wait for more than the first answer. */
async function send(
  { service, name, method }: Call,
  { channel, metadata }: Asker,
  timeoutMs: number,
): Promise<void> {
  const call: unknown = Reflect.get(channel.service(service), name);
  assert.ok(typeof call === 'function');
  const options = { timeoutMs, ...(metadata && { metadata }) };
  if (method.requestStream) {
    const upload: unknown = call(options);
    assert.ok(typeof upload === 'object' && upload !== null && 'finish' in upload);
    assert.ok(typeof upload.finish === 'function');
    await upload.finish();
  } else if (method.responseStream) {
    const answers: AsyncIterable<unknown> = call({}, options);
    for await (const _ of answers) return;
  } else await call({}, options);
}

/** A manager closes a connection without a valid certificate after a minute, even during a call. */
const NO_VERDICT = new Set<Code>([Code.DEADLINE_EXCEEDED, Code.UNAVAILABLE, Code.CANCELLED]);

async function cellOf(
  call: Call,
  asker: Asker,
  [timeoutMs = 0, ...more]: readonly number[],
): Promise<Cell> {
  try {
    await send(call, asker, timeoutMs);
    return 'yes';
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    if (NO_VERDICT.has(error.code) && more.length > 0) return cellOf(call, asker, more);
    if (error.code === Code.UNIMPLEMENTED) return '–';
    return error.code === Code.PERMISSION_DENIED ? 'no' : 'yes';
  }
}

/** The stream stays open until its channel is closed. */
async function firstOf<T>(answers: AsyncIterable<T>): Promise<T> {
  const first = await answers[Symbol.asyncIterator]().next();
  return first.done === true ? assert.fail('no answer') : first.value;
}

const sessionAt = async (channel: Channel, sessionId = ''): Promise<string> =>
  (await firstOf(channel.service('Dispatcher').Session({ sessionId }))).sessionId;

const EVERYTHING = ['viewer', 'logs', 'operator', 'deployer', 'exec', 'admin'];

/** `may`: the values of `skein.access` that the token is meant to have. */
const TOKENS: readonly {
  title: string;
  options?: Omit<TokenOptions, 'name'>;
  may: readonly string[];
}[] = [
  { title: 'no token', may: [] },
  { title: 'viewer', options: { role: 'viewer' }, may: ['viewer'] },
  { title: 'viewer, logs', options: { role: 'viewer', allow: ['logs'] }, may: ['viewer', 'logs'] },
  { title: 'viewer, exec', options: { role: 'viewer', allow: ['exec'] }, may: ['viewer', 'exec'] },
  { title: 'operator', options: { role: 'operator' }, may: ['viewer', 'logs', 'operator'] },
  {
    title: 'deployer',
    options: { role: 'deployer', stack: 'shop' },
    may: ['viewer', 'logs', 'operator', 'deployer'],
  },
  { title: 'admin', options: { role: 'admin' }, may: EVERYTHING },
  { title: 'one stack', options: { role: 'admin', stack: 'shop' }, may: EVERYTHING },
];

/**
 * What each path of the HTTP listener needs: nothing, or a value of `skein.access` and perhaps no stack. `/api/`
 * needs more for most calls, which have a table of their own.
 */
const PATH_NEEDS: Readonly<Record<string, 'nothing' | `${Access}${'' | ', no stack'}`>> = {
  ...Object.fromEntries([...PAGES, TERMINAL_PAGE].map((path) => [`GET ${path}`, 'nothing'])),
  'GET /assets/{name}': 'nothing',
  'POST /console/login': 'nothing',
  'POST /console/session': 'viewer',
  'POST /console/logout': 'viewer',
  'POST /console/live': 'viewer',
  'POST /console/logs': 'logs',
  'POST /console/action': 'operator',
  'POST /console/check': 'operator',
  'POST /console/failover-plan': 'admin',
  'POST /console/failover': 'admin',
  'POST /console/ticket': 'exec',
  'POST /console/plan': 'admin, no stack',
  'POST /console/rollback': 'deployer',
  'POST /console/apply': 'deployer',
  'POST /console/follow': 'deployer',
  'POST /console/cancel': 'deployer',
  'POST /api/{service}/{method}': 'viewer',
  'GET /metrics': 'viewer',
  'GET /cluster/metrics': 'viewer',
  'GET /managers/{id}/metrics': 'viewer, no stack',
  'GET /nodes/{id}/metrics': 'viewer',
  'GET /tasks/{id}/metrics': 'viewer',
  'GET /sd': 'viewer',
};

async function tokenCellOf(api: HttpApi, name: string): Promise<Cell> {
  const response = await api.open(name);
  // A stream may never end, and on a busy machine its refusal comes after its status.
  const first = await response[Symbol.asyncIterator]().next();
  response.destroy();
  return /"code":"(?:PERMISSION_DENIED|UNAUTHENTICATED)"/.test(String(first.value)) ? 'no' : 'yes';
}

function checkPage(begin: string, table: string): void {
  const page = readFileSync(PAGE, 'utf8');
  const from = page.indexOf(begin) + begin.length;
  const to = page.indexOf(END, from);
  if (process.env['UPDATE'] === '1') {
    writeFileSync(PAGE, page.slice(0, from) + table + page.slice(to));
  } else assert.equal(page.slice(from, to), table, `run this test with UPDATE=1 to update ${PAGE}`);
}

describe('who may call what', () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-security-'));
  const nodes = new Nodes(directory);
  const askers: Asker[] = [];
  let manager: Node;
  let otherWorker: Channel;
  let rootPem: string;
  /** In the order of `TOKENS`. */
  let bearers: readonly (string | undefined)[];

  /** Somebody with a certificate of the cluster. */
  async function member(name: string, role: 'worker' | 'manager'): Promise<SecurityContext> {
    const { address, token } = (await nodes.joinWith(role, manager)) ?? assert.fail();
    const store = new KeyFiles(join(directory, name));
    const { signal } = new AbortController();
    return joinCluster({ store, address, token, env: realEnv, log: silentLog, signal });
  }

  function as(title: string, who?: SecurityContext, metadata?: Forged): Asker {
    const address = manager.manager?.address ?? assert.fail();
    const identity = who && { ...who.credentials };
    const target = { to: 'manager', address, rootPem, ...(identity && { identity }) } as const;
    return { title, channel: new Channel(target), ...(metadata && { metadata }) };
  }

  /** The node keeps its manager's certificate, because nothing renews it. */
  async function demote(who: SecurityContext): Promise<void> {
    const { nodeId } = who.identity;
    const read = async () =>
      (await nodes.ask((control) => control.GetNode({ nodeId }, CALL))).node ?? assert.fail();
    // A manager that never joined raft can be demoted only while it is up.
    using channel = as('', who).channel;
    await sessionAt(channel);
    await until('the demotion is accepted', TIMEOUT_MS, async () => {
      const { meta, spec } = await read();
      const worker = { ...spec, desiredRole: NodeRole.WORKER };
      const request = { nodeId, nodeVersion: meta.version, spec: worker };
      return nodes.ask((control) => control.UpdateNode(request, CALL));
    });
    await until('it is a worker', TIMEOUT_MS, async () => (await read()).role === NodeRole.WORKER);
  }

  before(async () => {
    manager = await startWithConsole(nodes, 'one');
    const [worker, other] = [await member('w', 'worker'), await member('m', 'manager')];
    const gone = await member('gone', 'manager');
    const { nodeId } = gone.identity;
    await nodes.ask((control) => control.RemoveNode({ nodeId, force: true }, CALL));
    ({ rootPem } = worker.credentials);
    const demoted = await member('demoted', 'manager');
    await demote(demoted);
    otherWorker = as('another worker', await member('w2', 'worker')).channel;
    askers.push(
      as('nobody'),
      as('worker', worker),
      as('manager', other),
      as('removed manager', gone),
      as('demoted manager', demoted),
      as('nobody, as a manager', undefined, speakingFor(other)),
      as('worker, as a manager', worker, speakingFor(other)),
      as('demoted, as a manager', demoted, speakingFor(other)),
      as('manager, for a worker', other, speakingFor(worker)),
      as('manager, for a removed one', other, speakingFor(gone)),
      as('manager, for a demoted one', other, speakingFor(demoted)),
      {
        title: 'control socket',
        channel: new Channel({ to: 'socket', path: nodes.socket('one') }),
      },
    );
    using cluster = connect(nodes.socket('one'));
    bearers = await Promise.all(
      TOKENS.map(
        async ({ options }, at) =>
          options && (await createToken(cluster, { name: `t${at}`, ...options })).bearer,
      ),
    );
    // What takes long below is to be the answer, and not the way to the manager.
    for (const { channel } of askers) await channel.service('CA').GetRootCACertificate({}, CALL);
  });

  after(async () => {
    for (const { channel } of askers) channel.close();
    // It is unset if `before` has failed, and the manager must stop then too.
    if (askers.length > 0) otherWorker.close();
    await nodes.stop('one');
    rmSync(directory, { recursive: true, force: true });
  });

  test('[MGR6] every call refuses whom its table row refuses', async (t) => {
    const rows = new Map<Call, readonly Cell[]>();
    for (const call of CALLS) {
      const { service, name, method } = call;
      const may = (role: Role): Cell =>
        method.roles.length === 0 || method.roles.includes(role) ? 'yes' : 'no';
      const isOpen = method.roles.length === 0 ? 'yes' : 'no';
      const asDemoted = OPEN_TO_DEMOTED.test(`${service}.${name}`) ? 'yes' : may(Role.WORKER);
      const expected: Readonly<Record<string, Cell>> = {
        nobody: isOpen,
        worker: may(Role.WORKER),
        manager: may(Role.MANAGER),
        'removed manager': isOpen,
        'nobody, as a manager': isOpen,
        'worker, as a manager': isOpen,
        'manager, for a worker': may(Role.WORKER),
        'manager, for a removed one': isOpen,
        'demoted manager': asDemoted,
        'demoted, as a manager': isOpen,
        'manager, for a demoted one': asDemoted,
      };
      const cells = askers.map(async (asker) => {
        const cell = expected[asker.title];
        const got = await cellOf(call, asker, cell === 'no' ? REFUSAL_MS : LET_IN_MS);
        if (cell !== undefined && got !== '–')
          assert.equal(got, cell, `${service}.${name} by ${asker.title}`);
        return got;
      });
      rows.set(call, await Promise.all(cells));
    }
    t.diagnostic(`${rows.size * askers.length} cells were tried`);
    checkPage(BEGIN, tableOf(askers, rows, 'Calls', callList));
  });

  test('[TOK2] every call refuses the tokens that its table row refuses', async () => {
    const holders = TOKENS.map(({ title }, at) => ({
      title,
      api: new HttpApi(manager, bearers[at]),
    }));
    using cluster = connect(nodes.socket('one'));
    const pattern = { name: 'pattern', role: 'deployer', stack: 'shop-pr-*' } as const;
    const { bearer } = await createToken(cluster, pattern);
    const headers = { [PREVIEW_HEADER]: 'shop-pr-1' };
    holders.push({ title: 'pattern', api: new HttpApi(manager, bearer, { headers }) });
    const deployer = TOKENS.findIndex(({ title }) => title === 'deployer');
    const rows = new Map<Call, readonly Cell[]>();
    for (const call of CALLS) {
      const name = `${call.service}/${call.name}`;
      const cells = await Promise.all(holders.map(({ api }) => tokenCellOf(api, name)));
      rows.set(call, cells);
      const isPatterns = ['Previews/ClaimPreview', 'Volumes/RemoveStackData'].includes(name);
      assert.equal(cells.at(-1), isPatterns ? 'yes' : cells[deployer], `${name} by a pattern`);
      for (const [at, { title, options, may }] of TOKENS.entries()) {
        const isGranted = may.includes(call.method.access ?? '');
        // Which calls can be limited to a stack is in the table.
        if (isGranted && options?.stack !== undefined) continue;
        assert.equal(cells[at], isGranted ? 'yes' : 'no', `${name} by ${title}`);
      }
    }
    checkPage(BEGIN_TOKENS, tableOf(holders, rows, 'Calls', callList));
  });

  test('[WEB2] every path refuses the tokens that its table row refuses', async () => {
    const rows = new Map<string, readonly Cell[]>();
    for (const { method, path } of LISTENER_ROUTES) {
      const name = `${method} ${path}`;
      const needs = PATH_NEEDS[name] ?? assert.fail(`add ${name} to PATH_NEEDS`);
      const request = { method, path: path.replaceAll(/\{.*?\}/g, 'x') };
      const statusOf = async (bearer: string | undefined): Promise<number | undefined> => {
        const response = await new HttpApi(manager, bearer, request).open('', '');
        response.destroy();
        return response.statusCode;
      };
      const statuses = await Promise.all(bearers.map(statusOf));
      const cells = statuses.map((status) => (status === 401 || status === 403 ? 'no' : 'yes'));
      const [access = '', noStack] = needs.split(', ');
      const expected = TOKENS.map(({ options, may }) => {
        const isEnough = may.includes(access) && (!noStack || options?.stack === undefined);
        return needs === 'nothing' || isEnough ? 'yes' : 'no';
      });
      assert.deepEqual(cells, expected, name);
      if (needs !== 'nothing') {
        assert.deepEqual([await statusOf(undefined), await statusOf('invalid')], [401, 401], name);
      }
      rows.set(name, cells);
    }
    assert.deepEqual(new Set(rows.keys()), new Set(Object.keys(PATH_NEEDS)));
    checkPage(
      BEGIN_PATHS,
      tableOf(TOKENS, rows, 'Paths', (names) => names.map((name) => `\`${name}\``).join(', ')),
    );
  });

  test('[MGR6] a demotion ends the streams that the node opened or forwarded as a manager', async () => {
    const [leaving, behind] = [await member('m2', 'manager'), await member('w3', 'worker')];
    using channel = as('', leaving).channel;
    const selector = { nodeIds: [behind.identity.nodeId] };
    const logs = channel.service('Logs').SubscribeLogs({ selector, options: { follow: true } });
    const metadata = speakingFor(behind);
    const session = channel.service('Dispatcher').Session({}, { metadata });
    const messages = session[Symbol.asyncIterator]();
    const refusal = { code: Code.PERMISSION_DENIED, message: /no longer a manager/ };
    const logsEnd = assert.rejects(Array.fromAsync(logs), refusal);
    await messages.next();
    const rest = { [Symbol.asyncIterator]: () => messages };
    await Promise.all([logsEnd, assert.rejects(Array.fromAsync(rest), refusal), demote(leaving)]);
  });

  test("another node's worker can use neither a worker's session nor its tasks", async (t) => {
    const { channel: owner } = askers.find(({ title }) => title === 'worker') ?? assert.fail();
    const [sessionId, ownSession] = [await sessionAt(owner), await sessionAt(otherWorker)];
    const spec = { annotations: { name: 'open' }, attachable: true };
    await nodes.ask((control) => control.CreateNetwork({ spec }, CALL));
    const { attachmentId } = await owner
      .service('ResourceAllocator')
      .AttachNetwork({ config: { target: 'open' }, containerId: 'c' }, CALL);
    const updates = [{ taskId: attachmentId, status: { state: TaskState.FAILED } }];
    const dispatcher = otherWorker.service('Dispatcher');
    const withItsSession = [
      () => dispatcher.Heartbeat({ sessionId }, CALL),
      () => dispatcher.UpdateTaskStatus({ sessionId, updates }, CALL),
      () => dispatcher.UpdateVolumeStatus({ sessionId }, CALL),
      () => firstOf(dispatcher.Tasks({ sessionId }, CALL)),
      () => firstOf(dispatcher.Assignments({ sessionId }, CALL)),
      () => otherWorker.service('Nodes').Depart({ sessionId }, CALL),
      () => otherWorker.service('Nodes').AnnounceStop({ sessionId }, CALL),
    ];
    const withItsTask = [
      () => dispatcher.UpdateTaskStatus({ sessionId: ownSession, updates }, CALL),
      () => otherWorker.service('ResourceAllocator').DetachNetwork({ attachmentId }, CALL),
    ];
    for (const call of withItsSession) await assert.rejects(call, /session invalid/);
    for (const call of withItsTask) await assert.rejects(call, { code: Code.PERMISSION_DENIED });
    assert.notEqual(await sessionAt(otherWorker, sessionId), sessionId);
    await owner.service('Dispatcher').Heartbeat({ sessionId }, CALL);
    await owner.service('ResourceAllocator').DetachNetwork({ attachmentId }, CALL);
    t.diagnostic(`${withItsSession.length + withItsTask.length + 1} cells were tried`);
  });
});

function callList(calls: readonly Call[]): string {
  return [...Map.groupBy(calls, ({ service }) => service)]
    .map(([service, own]) => `**${service}:** ${own.map(({ name }) => name).join(', ')}`)
    .join('<br>');
}

/** One row for all the calls or paths that answer every caller alike. */
function tableOf<T>(
  askers: readonly Pick<Asker, 'title'>[],
  rows: ReadonlyMap<T, readonly Cell[]>,
  heading: string,
  list: (alike: readonly T[]) => string,
): string {
  const callers = (cells: readonly Cell[]): string => {
    const having = (cell: Cell): string =>
      cells.every((each) => each === cell)
        ? 'all callers'
        : askers.flatMap(({ title }, at) => (cells[at] === cell ? [title] : [])).join('; ');
    const [allowed, unserved] = [having('yes') || 'none', having('–')];
    return unserved === '' ? allowed : `${allowed}. Unimplemented for: ${unserved}`;
  };
  const body = [...Map.groupBy(rows, ([, cells]) => callers(cells))].map(
    ([who, alike]) => `| ${who} | ${list(alike.map(([subject]) => subject))} |\n`,
  );
  return `| Authorized | ${heading} |\n|---|---|\n${body.join('')}`;
}

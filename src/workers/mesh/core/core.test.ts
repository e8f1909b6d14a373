import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../../test/support/fast-check.ts';
import type { OpenTask } from '../../../shared/lanes/mesh.ts';
import { NO_PORT_OPTIONS } from '../../../shared/model/networks/port-options.ts';
import { RouteChanges } from '../../../shared/wire/gen/routes.ts';
import { choose, SUSPECT_MS, Suspects } from '../../../shared/host/peers/core/choose.ts';
import { proxyHeader } from './proxy-header.ts';
import { type Backend, Backends } from '../../../shared/host/peers/core/backends.ts';

const task = (key: string): Backend => ({ to: 'task', key, host: 'h', port: 1 });
const peer = (key: string, weight: number): Backend => ({ to: 'peer', key, address: key, weight });

const none = { tried: new Set<string>(), suspects: new Suspects(), localFirst: false, nowMs: 0 };

test('[MSH1] every task gets its turn, whichever node it is on', () => {
  const backends = [task('a'), task('b'), peer('far', 3)];
  const counts = new Map<string, number>();
  for (let turn = 0; turn < 50; turn += 1) {
    const key = choose({ ...none, backends, turn })?.key ?? assert.fail();
    counts.set(key, (counts.get(key) ?? 0) + 1);
  }
  assert.deepEqual(Object.fromEntries(counts), { a: 10, b: 10, far: 30 });
  const local = { ...none, backends, localFirst: true };
  assert.ok([0, 1, 2, 3, 4].every((turn) => choose({ ...local, turn })?.to === 'task'));
  assert.equal(choose({ ...local, backends: [peer('far', 1)], turn: 0 })?.key, 'far');
});

test('[MSH2] a suspect is passed over as long as there are others, and tried when there are none', () => {
  const suspects = new Suspects();
  suspects.mark('a', 0);
  const ask = (nowMs: number, ...tried: string[]) =>
    choose({
      ...none,
      backends: [task('a'), task('b')],
      suspects,
      turn: 0,
      nowMs,
      tried: new Set(tried),
    });
  assert.equal(ask(1)?.key, 'b');
  assert.equal(ask(1, 'b')?.key, 'a');
  assert.equal(ask(1, 'a', 'b'), undefined);
  assert.equal(ask(SUSPECT_MS)?.key, 'a');
});

const PORT = {
  target: 80,
  protocol: 0,
  host: '127.0.0.1',
  port: 20_000,
  published: 8080,
  options: { ...NO_PORT_OPTIONS, address: '127.0.0.1' },
};
const DESTINATION = { serviceId: 's', protocol: 0, target: 80 };

type Event = { readonly id: string; readonly what: 'open' | 'drain' | 'gone' };

test("[MSH4] [MSH9] a draining task is never chosen, and the order of different tasks' events does not matter", async () => {
  const event = fc.record<Event>({
    id: fc.constantFrom('a', 'b', 'c'),
    what: fc.constantFrom('open', 'drain', 'gone'),
  });
  const after = (events: readonly Event[]): readonly string[] => {
    const backends = new Backends(() => 'me');
    for (const { id, what } of events) {
      const opened: OpenTask = { taskId: id, serviceId: 's', ports: [PORT] };
      if (what === 'open') backends.open(opened);
      else backends[what](id);
    }
    return backends
      .here(DESTINATION)
      .map(({ key }) => key)
      .toSorted();
  };
  await fc.assert(
    fc.property(fc.array(event), (events) => {
      const last = new Map(events.map(({ id, what }) => [id, what]));
      const open = [...last].filter(([, what]) => what === 'open').map(([id]) => id);
      assert.deepEqual(after(events), open.toSorted());
      const byTask = events.toSorted((a, b) => a.id.localeCompare(b.id));
      assert.deepEqual(after(byTask), after(events));
    }),
  );
});

test('[MSH9] routes of a manager replace what own tasks say, and lead to other nodes', () => {
  const backends = new Backends(() => 'me');
  backends.open({ taskId: 'a', serviceId: 's', ports: [PORT] });
  const [alone] = backends.ports();
  assert.deepEqual([alone?.published, alone?.serviceId], [8080, 's']);
  const changes = RouteChanges.create({
    complete: true,
    nodes: [
      { id: 'far', peer: '10.0.0.2:7947' },
      { id: 'stock', engine: '10.0.0.3' },
    ],
    services: [
      {
        id: 's',
        ports: [{ published: 9090, target: 80 }],
        tasks: [
          { nodeId: 'me', count: 5 },
          { nodeId: 'far', count: 2 },
          { nodeId: 'stock', count: 1 },
          { nodeId: 'unknown', count: 1 },
        ],
      },
    ],
  });
  backends.routes.merge(changes);
  const [port] = backends.ports();
  assert.equal(port?.published, 9090);
  const found = backends.everywhere(port).map((backend) => [backend.to, backend.key]);
  assert.deepEqual(found, [
    ['task', 'a'],
    ['peer', 'far'],
    ['engine', 'stock'],
  ]);
  backends.routes.merge(RouteChanges.create({ removedServices: ['s'] }));
  assert.deepEqual(backends.ports(), []);
});

test('[MSH8] the header of the PROXY protocol is as its specification has it', () => {
  const v4 = proxyHeader(
    { address: '::ffff:192.0.2.1', port: 256 },
    { address: '10.0.0.1', port: 80 },
  );
  assert.equal(
    v4.toString('hex'),
    ['0d0a0d0a000d0a515549540a', '2111000c', 'c00002010a000001', '01000050'].join(''),
  );
  const v6 = proxyHeader({ address: '2001:db8::7', port: 1 }, { address: '::1', port: 2 });
  assert.equal(
    v6.toString('hex'),
    [
      '0d0a0d0a000d0a515549540a21210024',
      '20010db8000000000000000000000007',
      '00000000000000000000000000000001',
      '00010002',
    ].join(''),
  );
});

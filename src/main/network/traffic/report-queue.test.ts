import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BACKLOG_BYTES } from '../../../shared/lanes/request-batches.ts';
import { LoggedTask } from '../../../shared/wire/gen/log_store.ts';
import type { LogLine } from './protocol.ts';
import { EVENTS_MAX, ReportQueue } from './report-queue.ts';
import type { Report } from './traffic.ts';

test('[TRF3] a returning daemon gets the latest reports, a bounded log, and the numbers of what was dropped', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const sent: (Report['message'] | LogLine)[] = [];
  let isAway = true;
  const queue = new ReportQueue(
    (each) => !isAway && sent.push(each.t === 'log' ? each : each.message) > 0,
  );
  const source = LoggedTask.create({});
  const batch = { source, timesUs: Float64Array.of(1), lines: new Uint8Array(BACKLOG_BYTES) };
  for (let port = 1; port <= 2000; port += 1) {
    queue.log.warn({}, 'a line');
    queue.add({ t: 'fromMesh', message: { t: 'listening', port } });
    queue.add({ t: 'fromEdge', message: { t: 'requests', ...batch, dropped: 0 } });
  }
  isAway = false;
  queue.flush();
  t.mock.timers.runAll();
  const lines = sent.filter((each) => each.t === 'log');
  assert.equal(lines.length, EVENTS_MAX + 1);
  assert.equal(lines.at(-1)?.fields.get('lost'), 2000 - EVENTS_MAX);
  const dropped = sent.filter((each) => each.t === 'requests').map((each) => each.dropped);
  assert.deepEqual(dropped, [1999, 0]);
  sent.length = 0;
  queue.replay();
  assert.deepEqual(sent, [{ t: 'listening', port: 2000 }]);
});

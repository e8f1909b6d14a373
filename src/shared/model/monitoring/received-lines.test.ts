import assert from 'node:assert/strict';
import { test } from 'node:test';
import { millisOf, timestampOf } from '../time.ts';
import { LogMessage, LogStream, LogSubscriptionOptions } from '../../wire/gen/logbroker.ts';
import { ReceivedLines } from './received-lines.ts';

const START_MS = 1_800_000_000_000;

type Line = { readonly task?: string; readonly ms: number; readonly text: string };

const message = ({ task = 'a', ms, text }: Line): LogMessage =>
  LogMessage.create({
    context: { taskId: task, nodeId: `node of ${task}` },
    stream: LogStream.LOG_STREAM_STDOUT,
    timestamp: timestampOf(START_MS + ms),
    data: Buffer.from(text),
  });

/** The texts of the lines that are new. */
const taken = (received: ReceivedLines, lines: readonly Line[], nowMs = 0): string =>
  lines.flatMap((line) => (received.take(message(line), nowMs) ? line.text : [])).join('');

const sinceMs = (received: ReceivedLines, nodeId?: string): number =>
  millisOf(received.rest(LogSubscriptionOptions.create({ tail: -11 }), nodeId)?.since) - START_MS;

const LINES = Array.from('abcdefgh', (text, at) => ({ text, ms: Math.floor(at / 3) }));

test('[LOGB7] wherever a log is cut, each of its lines is heard once, many of one moment too', () => {
  for (let cut = 0; cut <= LINES.length; cut += 1) {
    for (let from = 0; from <= cut; from += 1) {
      const received = new ReceivedLines();
      const first = taken(received, LINES.slice(0, cut));
      received.repeat();
      // Sources repeat whole moments.
      const start = LINES.findIndex(({ ms }) => ms === LINES[from]?.ms);
      assert.equal(first + taken(received, LINES.slice(start === -1 ? cut : start)), 'abcdefgh');
    }
  }
});

test('a clock that goes back loses no line while nothing is repeated', () => {
  const lines = [5, 6, 2, 3, 3, 1].map((ms, at) => ({ ms, text: String(at) }));
  assert.equal(taken(new ReceivedLines(), lines), '012345');
});

test('[LOGB7] a resumed log request starts early enough for the tasks that are behind', () => {
  const received = new ReceivedLines();
  assert.equal(received.rest(undefined), undefined, 'nothing was heard yet');
  taken(received, [{ task: 'quiet', ms: 100, text: 'x' }], 0);
  taken(received, [{ task: 'chatty', ms: 900_000, text: 'x' }], 900_000);
  assert.equal(sinceMs(received), 890_000, 'who was quiet for long need not tell its past again');
  taken(received, [{ task: 'history', ms: 50_000, text: 'x' }], 900_000);
  assert.equal(sinceMs(received), 49_999, 'it was about to tell of a time long ago');
  assert.equal(sinceMs(received, 'node of chatty'), 890_000);
  assert.equal(received.rest(undefined)?.tail, 0);
});

test('only the lines of a node that starts its log again are dropped as repeats', () => {
  const received = new ReceivedLines();
  const lines = [
    { task: 'a', ms: 1, text: 'a' },
    { task: 'b', ms: 1, text: 'b' },
  ];
  assert.equal(taken(received, lines), 'ab');
  received.begin('node of a');
  assert.equal(taken(received, lines), 'b');
});

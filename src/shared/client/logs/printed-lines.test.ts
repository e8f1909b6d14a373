import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../../test/support/fast-check.ts';
import { LogMessage, LogStream } from '../../wire/gen/logbroker.ts';
import type { Line } from './log-lines.ts';
import { PrintedLines } from './printed-lines.ts';

const lines = fc.array(
  fc
    .record({
      taskId: fc.constantFrom('a', 'é€'),
      stream: fc.constantFrom(LogStream.LOG_STREAM_STDOUT, LogStream.LOG_STREAM_STDERR),
      timestamp: fc.option(fc.record({ seconds: fc.nat(2), nanos: fc.nat(2) }), { nil: undefined }),
      length: fc.constantFrom(0, 1, 80, 70_000),
      fill: fc.integer({ min: 32, max: 255 }),
    })
    .map(({ taskId, length, fill, ...rest }): Line => ({
      of: LogMessage.create({ context: { taskId }, ...rest }),
      bytes: Buffer.alloc(length + 1, fill).fill('\n', length),
    })),
);

const prefixOf = ({ of }: Line): string => `${of.context.taskId} | `;
const timeOf = ({ of: { timestamp } }: Line): number =>
  (timestamp?.seconds ?? 0) * 1e9 + (timestamp?.nanos ?? 0);

test('the pieces contain what printing each line would, in a stable order', async () => {
  const rounds = fc.array(fc.tuple(lines, fc.constantFrom('time', 'arrival')), { maxLength: 3 });
  await fc.assert(
    fc.asyncProperty(rounds, async (all) => {
      const printed = new PrintedLines(prefixOf);
      for (const [added, order] of all) {
        for (const line of added) printed.add(line);
        const found = [...printed.take(order)].flatMap(({ isStderr, bytes }) =>
          bytes
            .toString('latin1')
            .split(/(?<=\n)/)
            .map((text) => [isStderr, text]),
        );
        const sorted = order === 'time' ? added.toSorted((a, b) => timeOf(a) - timeOf(b)) : added;
        const expected = sorted.map((line) => [
          line.of.stream === LogStream.LOG_STREAM_STDERR,
          Buffer.concat([Buffer.from(prefixOf(line)), line.bytes]).toString('latin1'),
        ]);
        assert.deepEqual(found, expected);
      }
    }),
  );
});

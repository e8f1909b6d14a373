/** Converts a record of a task's output to its wire format (SPEC.md, rule LGS6). */
import { type LogMessage, LogStream } from '../../shared/wire/gen/logbroker.ts';
import type { LogRecord } from '../../shared/host/tasks/output.ts';

const LINE_END = 0x0a;

/** Includes the line end, if any: a Docker manager prints the data unchanged, and would join the lines. */
export function logMessage(context: LogMessage['context'], record: LogRecord): LogMessage {
  const { length } = record.data;
  const data = Buffer.allocUnsafe(record.goesOn === true ? length : length + 1);
  data.set(record.data);
  if (data.length > length) data[length] = LINE_END;
  return {
    context,
    timestamp: record.timestamp,
    stream: record.stream === 'stdout' ? LogStream.LOG_STREAM_STDOUT : LogStream.LOG_STREAM_STDERR,
    data,
    attrs: [],
  };
}

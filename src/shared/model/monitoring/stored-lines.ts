/** Lines of the log store: their order, their selection and their form on the wire. */
import type {
  LoggedTask,
  RequestFilter,
  SearchLogsResponse,
  StoredLogSelector,
} from '../../wire/gen/log_store.ts';
import { recordFilter } from './request-log.ts';

/** Prefixes show this many characters of a task's ID, and a reference needs as many. */
export const SHORT_TASK_ID = 12;

export type LogLine = {
  readonly task: LoggedTask;
  /** Microseconds since 1970. */
  readonly timeUs: number;
  /** Orders a task's lines that have the same time. */
  readonly number: number;
  readonly stderr: boolean;
  /** Without the line end. */
  readonly data: Uint8Array;
};

/** What decides a line's place among the others. */
export type LinePlace = Pick<LogLine, 'timeUs' | 'number'> & {
  readonly task: Pick<LoggedTask, 'taskId'>;
};

/** By time, then task, then number. */
export function compareLines(a: LinePlace, b: LinePlace): number {
  if (a.timeUs !== b.timeUs) return a.timeUs - b.timeUs;
  if (a.task.taskId === b.task.taskId) return a.number - b.number;
  return a.task.taskId < b.task.taskId ? -1 : 1;
}

/** Roughly what a line occupies in memory. */
export const lineBytes = ({ data }: { readonly data: Uint8Array }): number => data.length + 128;

const ESCAPE = 0x1b;
/** Such as a color code, which a reader does not see in the middle of a word. */
// oxlint-disable-next-line no-control-regex -- it starts with ESC
const CONTROL_SEQUENCE = /\x1b\[[0-?]*[ -/]*[@-~]/g;

/** In the request log, a line with `stderr` says that requests are missing, which might have matched. */
export function lineFilter(bounds: {
  readonly sinceUs: number;
  readonly untilUs: number;
  readonly text: string;
  readonly requests?: RequestFilter | undefined;
}): (line: LogLine) => boolean {
  const text = Buffer.from(bounds.text);
  const untilUs = bounds.untilUs || Infinity;
  const hasText = (data: Uint8Array): boolean => {
    if (text.length === 0) return true;
    const bytes = Buffer.from(data.buffer, data.byteOffset, data.length);
    if (bytes.includes(text)) return true;
    return (
      bytes.includes(ESCAPE) && bytes.toString().replace(CONTROL_SEQUENCE, '').includes(bounds.text)
    );
  };
  const isWanted = bounds.requests && recordFilter(bounds.requests);
  return ({ timeUs, stderr, data }) =>
    timeUs >= bounds.sinceUs &&
    timeUs <= untilUs &&
    (isWanted ? stderr || (hasText(data) && isWanted(data)) : hasText(data));
}

/** Every reference that selects the task. */
export function referencesTo({ taskId, serviceId, serviceName, slotName }: LoggedTask): string[] {
  const ids = [taskId, taskId.slice(0, SHORT_TASK_ID)];
  return [serviceName, serviceId, slotName, ...ids, ...ids.map((id) => `${slotName}.${id}`)];
}

/** Checks the references and the stack. Nodes are selected by asking only them. */
export function taskFilter(selector: StoredLogSelector): (task: LoggedTask) => boolean {
  const references = new Set(selector.references);
  return (task) =>
    (selector.stack === '' || selector.stack === task.stack) &&
    (references.size === 0 || referencesTo(task).some((each) => references.has(each)));
}

type Packed = Pick<SearchLogsResponse, 'tasks' | 'lines'>;

export function packLines(lines: readonly LogLine[]): Packed {
  const indexes = new Map<string, number>();
  const tasks: LoggedTask[] = [];
  const packed = lines.map(({ task, timeUs, number, stderr, data }) => {
    const index = indexes.getOrInsertComputed(task.taskId, () => tasks.push(task) - 1);
    return { task: index, timeUs, number, stderr, data };
  });
  return { tasks, lines: packed };
}

/** @throws RangeError when a line names a task that the message lacks */
export function unpackLines({ tasks, lines }: Packed): LogLine[] {
  return lines.map(({ task: index, timeUs, number, stderr, data }) => {
    const task = tasks[index];
    if (task === undefined) throw new RangeError('a log line belongs to no task');
    return { task, timeUs, number, stderr, data };
  });
}

/** Lines of different tasks arrive out of order by less than this. */
const OVERLAP_US = 10_000_000;
const REMEMBERED_TASKS = 20_000;

/** Lets a reader that follows repeat its search after an interruption, without delivering a line twice. */
export class ResumePoint {
  readonly #last = new Map<string, { readonly timeUs: number; readonly number: number }>();
  #sinceUs: number;

  /** A repeated search never reaches back before `startUs`. */
  constructor(startUs: number) {
    this.#sinceUs = startUs;
  }

  get sinceUs(): number {
    return this.#sinceUs;
  }

  /** Whether the line is new. */
  take({ task: { taskId }, timeUs, number }: LogLine): boolean {
    const last = this.#last.get(taskId);
    if (last !== undefined && (timeUs - last.timeUs || number - last.number) <= 0) return false;
    this.#last.set(taskId, { timeUs, number });
    this.#sinceUs = Math.max(this.#sinceUs, timeUs - OVERLAP_US);
    if (this.#last.size > REMEMBERED_TASKS) this.#forgetOldest();
    return true;
  }

  #forgetOldest(): void {
    const byAge = [...this.#last].toSorted(([, a], [, b]) => a.timeUs - b.timeUs);
    for (const [taskId] of byAge.slice(0, REMEMBERED_TASKS / 2)) this.#last.delete(taskId);
  }
}

/** Diagnoses as lines for standard error. */
import { printedLines } from '../../../shared/kit/message-lines.ts';
import { diagnoseUpdate } from '../../../shared/client/diagnosis/diagnose-update.ts';
import { type Diagnosis, skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import type { LastLines } from '../../../shared/client/logs/last-lines.ts';
import type { TaskRow } from '../../../shared/client/lists.ts';
import { isOver } from '../../../shared/client/task-order.ts';
import { isUndone } from '../../../shared/model/services/job-runs.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';

export const noteLines = (diagnoses: readonly Diagnosis[]): string =>
  printedLines(diagnoses.map(({ object, message }) => `${object.name}: ${message}`));

export const hintLine = (service: string, { command }: Pick<Diagnosis, 'command'>): string =>
  printedLines([`${service}: try: ${command}`]);

/** The codes whose command removes the cause. The others only show more, which `ps` has just done. */
const FIXABLE: ReadonlySet<Diagnosis['code']> = new Set([
  'constraint-unmet',
  'node-drained',
  'node-paused',
  'network-driver-missing',
] as const);

/** One line for each distinct command that would let a listed task run. */
export function taskHints(rows: readonly TaskRow[]): string {
  const lines = rows.flatMap(({ task, diagnosis }) =>
    diagnosis !== undefined && FIXABLE.has(diagnosis.code) && !isOver(task)
      ? hintLine(task.serviceAnnotations.name, diagnosis)
      : [],
  );
  return [...new Set(lines)].join('');
}

/** Empty unless the update is stalled or paused. `isMigration` is for one of `pausedMigrations`. */
export function updateNote(service: Service, isMigration = false): string {
  if (isMigration) {
    const { name } = service.spec.annotations;
    const command = skeinCommand('logs', '--previous', name);
    return isUndone(service.spec) ? '' : hintLine(name, { command });
  }
  const diagnosis = diagnoseUpdate(service);
  if (diagnosis === undefined || diagnosis.code === 'update-rolled-back') return '';
  const { code, object, message } = diagnosis;
  const subject = `the update of service ${object.name}`;
  if (code === 'update-stalled') return printedLines([`${subject} is stalled: ${message}`]);
  return printedLines([`${subject} is paused: ${message}`]) + hintLine(object.name, diagnosis);
}

const indented = (lines: readonly string[]): string => lines.map((line) => `    ${line}`).join('');

export function lastLinesText(
  task: string,
  { lines, error }: LastLines,
  isRunning = false,
): string {
  if (isRunning)
    return lines.length > 0 ? `The last log lines of ${task}:\n${indented(lines)}` : '';
  if (lines.length > 0) {
    return `${task} failed; its last log lines:\n${indented(lines)}`;
  }
  return error === undefined
    ? `${task} failed without any output\n`
    : `${task} failed; cannot read its logs: ${error}\n`;
}

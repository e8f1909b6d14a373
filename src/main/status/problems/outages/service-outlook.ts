/** The words for services that are down although they wait for no node. */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { sentence } from '../../../../shared/model/monitoring/sentence.ts';
import type { Problem, SentencePart } from '../../../../shared/wire/gen/problems.ts';
import { UpdateStatusUpdateState } from '../../../../shared/wire/gen/types.ts';
import type { View } from '../../../cluster/store/view.ts';
import { releaseAdvice, runsStayingRelease } from '../running-release.ts';
import { type Down, nameOf, type Outlook } from './down.ts';

export const isStarting = (cause: Problem | undefined): boolean =>
  cause === undefined || cause.code === 'not-ready';

/** @param own the services that the reader may inspect */
export function waitAdvice(own: readonly Down[]): SentencePart[] {
  const command =
    own.length === 0
      ? skeinCommand('problems')
      : skeinCommand('service', 'ps', '--no-trunc', ...own.slice(0, 3).map(nameOf));
  return sentence`you need only wait; to follow it, run "${command}"`;
}

/** A crash's reason ends with the way back from its release, which is not the first thing to try. */
function withoutRollback(view: View, { reason, stack, name }: Problem): [string, SentencePart[][]] {
  const advice = releaseAdvice(view, stack, name);
  if (advice === '' || !reason.endsWith(advice)) return [reason, []];
  return [reason.slice(0, -advice.length), [sentence`${advice.replace(/^; /, '')}`]];
}

type Subject = {
  readonly down: readonly Down[];
  /** Those of the outage's stack. */
  readonly own: readonly Down[];
  readonly cause: Problem | undefined;
  readonly stack: string;
};

function causeOf(view: View, { down, cause, stack }: Subject): [SentencePart[], SentencePart[][]] {
  if (cause === undefined)
    return [sentence`no task of ${down.map(nameOf).join(', ')} is ready yet`, []];
  // A stack's token reads this, so it has no details of another stack's services.
  if (cause.stack !== stack) return [sentence`${cause.name} is down`, []];
  const [reason, rollback] = withoutRollback(view, cause);
  return [
    sentence`${cause.name}${cause.code === 'crashing' ? ' crashes' : ''}: ${reason}`,
    rollback,
  ];
}

export function serviceOutlook(view: View, subject: Subject): Outlook {
  const { down, own, cause: problem, stack } = subject;
  const [cause, rollback] = causeOf(view, subject);
  const stays = runsStayingRelease(view, stack);
  const isUpdating =
    !stays &&
    down.some(({ service }) => service.updateStatus?.state === UpdateStatusUpdateState.UPDATING);
  const updating = sentence`its update is still in progress, and may be rolled back if it fails`;
  if (isStarting(problem) && stays) {
    const command = skeinCommand('stack', 'history', stack);
    const next = [
      sentence`its release has failed and stays, so it recovers only if its tasks become ready`,
      sentence`otherwise deploy a fix; "${command}" lists the releases`,
    ];
    return { cause, recovers: false, next };
  }
  if (isStarting(problem)) {
    const starting = sentence`it recovers by itself when its tasks are ready`;
    return { cause, recovers: true, next: [isUpdating ? updating : starting, waitAdvice(own)] };
  }
  const command = problem?.stack === stack ? problem.command : skeinCommand('problems');
  const next = [
    isUpdating ? updating : sentence`it is not expected to recover by itself`,
    sentence`find and fix the cause: begin with "${command}"`,
    ...rollback,
  ];
  return { cause, recovers: false, next };
}

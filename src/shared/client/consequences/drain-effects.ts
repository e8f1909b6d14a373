/** The leader's answer to what a drain does, in words (DRN4). */
import { type DrainEffects, type ServiceEffect, TaskFate } from '../../wire/gen/consequences.ts';
import { skeinCommand } from '../diagnosis/diagnosis.ts';
import type { Finding } from './facts.ts';

export const ONE_OFF = 'it is a one-off task';
export const CANNOT_MOVE = 'cannot move: ';

export function endText({ service, isJob, cause }: ServiceEffect, subject: string): string {
  if (cause === ONE_OFF) return `${subject} interrupts the one-off task ${service}`;
  return (
    `${subject} stops a task of ${isJob ? 'job' : 'service'} ${service}, which is not replaced because ${cause}. ` +
    `To run all of its tasks again: ${skeinCommand('service', 'restart', service)}`
  );
}

/** The effect is about the next task of a service that has none now. */
export const isIdle = ({ taskIds }: ServiceEffect): boolean => taskIds.length === 0;

export function waitText(effect: ServiceEffect, hostname: string): string {
  const { service, isDown, isJob, cause } = effect;
  // Its task stops only with consent.
  if (!isIdle(effect) && cause.includes(CANNOT_MOVE))
    return `service ${service} cannot leave node ${hostname}: ${cause}`;
  const what = isIdle(effect)
    ? `${isJob ? 'job' : 'service'} ${service} cannot ${isJob ? 'run' : 'start'}`
    : `${isDown ? '' : 'a task of '}service ${service} stops and waits`;
  return `${what} until node ${hostname} is active again: ${cause}`;
}

const NOTE = { severity: 'note', service: '', data: '', dangerous: false } as const;

/** An outage is dangerous, unless the user has asked to leave the data that causes it. */
export function effectFindings(
  { services }: DrainEffects,
  hostname: string,
  leaveVolumes: boolean,
): readonly Finding[] {
  const findings = services.map((effect): Finding => {
    const { service, fate, isDown, isTied, volumeIds } = effect;
    const warning = { ...NOTE, service, severity: 'warning' } as const;
    if (fate === TaskFate.ENDS)
      return { ...warning, code: 'ends', text: endText(effect, 'the drain') };
    if (fate === TaskFate.WAITS) {
      const dangerous = isDown && !(leaveVolumes && isTied);
      return { ...warning, code: 'waits', text: waitText(effect, hostname), dangerous };
    }
    const text = `service ${service} moves to another node${volumeIds.length > 0 ? ' with its volumes' : ''}`;
    return { ...NOTE, code: 'moves', service, text };
  });
  return [...new Map(findings.map((each) => [each.text, each])).values()];
}

/** In place of those findings, under a leader that does not give the answer. */
export const UNKNOWN_EFFECTS: Finding = {
  ...NOTE,
  code: 'unknown-effects',
  text: 'the leader cannot say which services have no other node, until all managers run this version of Skein',
};

/** A deploy that replaces an image by one from older code (CHG11). */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { BUILD_LABEL } from '../../model/images/built.ts';
import { type BuildOrigin, originOf, parseOrigin } from '../build-origin.ts';
import { type Finding, warning } from './facts.ts';

const dateText = (ms: number): string =>
  `${new Date(ms).toISOString().slice(0, 16).replace('T', ' ')} UTC`;

/** @param isAhead whether the deploying checkout lacks the commit that runs */
export function* olderBuild(
  before: ServiceSpec,
  desired: ServiceSpec,
  isAhead: boolean,
): Iterable<Finding> {
  const { name, labels } = desired.annotations;
  const [running, next] = [originOf(before), parseOrigin(labels[BUILD_LABEL])];
  if (running === undefined || next === undefined || next.image === running.image) return;
  const byCommit = running.commit && next.commit ? next.committedMs - running.committedMs : 0;
  // A reproducible build has no time.
  const byTime = next.builtMs > 0 ? next.builtMs - running.builtMs : 0;
  if ((byCommit || byTime) >= 0) {
    const text = `service ${name} runs commit ${running.commit.slice(0, 7)}, which this checkout lacks. Pull first, or its changes are undone. If a squash, a rebase or a force-push has replaced that commit, nothing is lost`;
    if (isAhead) yield warning('older-build', name, '', text);
    return;
  }
  const describe = ({ commit, committedMs, builtMs }: BuildOrigin): string =>
    byCommit === 0
      ? `built ${dateText(builtMs)}`
      : `commit ${commit.slice(0, 7)} of ${dateText(committedMs)}`;
  const text =
    `service ${name} gets an older build (${describe(next)}) than it runs (${describe(running)}). ` +
    'Pull the newest code and build it';
  yield warning('older-build', name, '', text);
}

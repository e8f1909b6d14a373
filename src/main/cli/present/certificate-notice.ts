/** What `node ls` says about a node's certificate. */
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { expiredAdvice, issueErrorText, lifeOf, warnFromMs } from '../../cluster/ca/expiry.ts';
import { ageText } from './age.ts';

/** As a clause; empty when all is well. */
export function certificateNotice(node: Node, nowMs: number): string {
  const { err } = node.certificate.status;
  return err === '' ? lifeNotice(node, nowMs) : issueErrorText(err);
}

function lifeNotice(node: Node, nowMs: number): string {
  const life = lifeOf(node.certificate.certificate);
  const isThere = node.status.state === NodeStatusState.READY;
  if (life === undefined || nowMs < warnFromMs(life, isThere)) return '';
  const leftMs = life.to - nowMs;
  if (leftMs > 0) return `its certificate expires in ${ageText(leftMs)}`;
  return `its certificate expired ${ageText(-leftMs)} ago: ${expiredAdvice(node)}`;
}

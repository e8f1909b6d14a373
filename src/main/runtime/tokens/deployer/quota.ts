/** Limits the bytes of the secrets and configs that a deployer stores, which every manager keeps in memory (TOK31). */
import { sizeText } from '../../../../shared/kit/size-text.ts';
import { ARCHIVE_LIMITS } from '../../../../shared/model/data/sent-archives.ts';
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import type { SecretSpec } from '../../../../shared/wire/gen/specs.ts';
import { Annotations } from '../../../../shared/wire/gen/types.ts';
import { isSent, sentBudgetBytes } from '../../../workloads/releases/budget.ts';
import { storedBytes, variablesOf } from '../../../workloads/variables/stored.ts';
import type { Ownership } from './ownership.ts';
import { isOfPreview } from '../../../workloads/previews/stored.ts';

type Payload = Pick<SecretSpec, 'annotations' | 'data'>;

/** Counted for each object, so that many small ones are limited too. */
const OBJECT_BYTES = 1024;
/** Of the budget for sent files. */
const OTHERS_SHARE = 1 / 4;

const sizeOf = ({ annotations, data }: Payload): number =>
  OBJECT_BYTES + Annotations.encode(annotations).length + data.length;

/** @param stored what an update replaces. Only the labels can change. */
export function checkQuota(own: Ownership, spec: Payload, stored?: Payload): void {
  const { view, token } = own;
  const isAlike = (other: Payload): boolean => isSent(other) === isSent(spec);
  const replaced = stored !== undefined && isAlike(stored) ? sizeOf(stored) : 0;
  const added = sizeOf({ ...spec, data: (stored ?? spec).data }) - replaced;
  const ofVariables = isSent(spec) ? 0 : storedBytes(token.stack, variablesOf(view, token.stack));
  const isShared = own.isPreview && isSent(spec);
  const used = [...view.secrets.all(), ...view.configs.all()]
    .filter((each) => isAlike(each.spec) && (isShared ? isOfPreview(view, each) : own.has(each)))
    .reduce((sum, each) => sum + sizeOf(each.spec), ofVariables);
  const budget = sentBudgetBytes(view, own.isPreview);
  // A client may store its files before the leader makes room for them.
  const limit = isSent(spec) ? budget + ARCHIVE_LIMITS.compressedBytes : budget * OTHERS_SHARE;
  if (added <= 0 || used + added <= limit) return;
  throw new RpcError(
    Code.RESOURCE_EXHAUSTED,
    `${own.subject} may store at most ${sizeText(limit)} of ${isSent(spec) ? 'sent files' : 'secrets and configs'} ` +
      `in ${isShared ? 'all previews together' : `stack ${token.stack}`}; remove some${own.isPreview ? '' : ', or let an admin deploy this'}` +
      (ofVariables > 0 ? `. Its stored variables take ${sizeText(ofVariables)} of that` : ''),
  );
}

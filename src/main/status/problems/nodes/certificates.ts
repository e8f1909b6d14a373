/** Node certificates and the root CA certificate, when they are about to expire or cannot be issued. */
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { bytesEqual } from '../../../../shared/kit/deep-equal.ts';
import { isEngineNode } from '../../../../shared/model/nodes/engines.ts';
import { NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { millisOf, secondText } from '../../../../shared/model/time.ts';
import type { Cluster, Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import {
  expiredAdvice,
  issueErrorText,
  type Life,
  lifeOf,
  rejoinCommand,
  warnFromMs,
} from '../../../cluster/ca/expiry.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type { ProblemsContext } from '../context.ts';
import { eachInTurns } from '../in-turns.ts';
import type { Found, ProblemSource, SourceReport } from '../source.ts';

const RECHECK_MS = 60_000;

const expiryText = ({ to }: Life, nowMs: number): string =>
  `${to > nowMs ? 'expires' : 'expired'} at ${secondText(to)}`;

function ofNode(node: Node, life: Life | undefined, nowMs: number): Found | undefined {
  if (node.status.message === NODE_MESSAGE.departed) return undefined;
  const object = { code: 'certificate', kind: 'node', objectId: node.id } as const;
  const common = { ...object, name: nodeName(node), command: skeinCommand('node', 'ls') };
  const { err } = node.certificate.status;
  const changedMs = millisOf(node.meta.updatedAt);
  if (err !== '') {
    return { ...common, cause: 'not-issued', sinceMs: changedMs, reason: issueErrorText(err) };
  }
  if (life === undefined) return undefined;
  if (life.from > nowMs) {
    const reason = `its certificate is not valid before ${secondText(life.from)}: a clock is wrong, or was when it was issued`;
    return { ...common, cause: 'not-yet-valid', reason };
  }
  const isDown = node.status.state === NodeStatusState.DOWN;
  const lateMs = warnFromMs(life, true);
  const sinceMs = isDown ? Math.min(lateMs, Math.max(changedMs, warnFromMs(life, false))) : lateMs;
  // With a short lifetime, every node that goes down is within the 30 days at once.
  const isShortLived = warnFromMs(life, false) < (life.from + life.to) / 2;
  if (nowMs < (isShortLived ? lateMs : sinceMs)) return undefined;
  const pending = isDown ? 'start the node, which then renews it' : 'the node has not renewed it';
  // A connected node renews in time, unless all clocks have jumped.
  const doubt = isDown
    ? ''
    : `, unless the clock is wrong: its date is ${secondText(nowMs).slice(0, 10)}`;
  const advice = life.to > nowMs ? pending : expiredAdvice(node) + doubt;
  const reason = `its certificate ${expiryText(life, nowMs)}: ${advice}`;
  if (life.to > nowMs) return { ...common, cause: 'expiring', sinceMs, reason };
  const command = isEngineNode(node) ? common.command : rejoinCommand(node);
  return { ...common, cause: 'expired', sinceMs, reason, command };
}

function ofRoot({ id }: Cluster, life: Life | undefined, nowMs: number): Found | undefined {
  if (life === undefined || nowMs < warnFromMs(life, false)) return undefined;
  return {
    code: 'certificate',
    cause: life.to > nowMs ? 'expiring' : 'expired',
    kind: 'cluster',
    objectId: id,
    name: 'cluster',
    sinceMs: Math.max(life.from, warnFromMs(life, false)),
    reason: `the root CA certificate ${expiryText(life, nowMs)}; without it, nodes cannot connect to each other`,
    command: skeinCommand('cluster', 'ca', '--rotate'),
  };
}

type Context = Pick<ProblemsContext, 'store' | 'turns' | 'wallMs'>;
type Parsed = { readonly pem: Uint8Array; readonly life: Life | undefined };

export class Certificates implements ProblemSource {
  readonly subject = 'the certificates';
  readonly ignoresTasks = true;
  readonly #context: Context;
  readonly #agreedMs: () => Promise<number>;
  /** By the ID of the node or cluster. */
  #parsed = new Map<string, Parsed>();
  #checkedAtMs = -Infinity;
  #report: SourceReport = { found: [] };

  /** @param agreedMs the cluster's time, by which any finding is checked again */
  constructor(context: Context, agreedMs: () => Promise<number>) {
    this.#agreedMs = agreedMs;
    this.#context = context;
  }

  onChanges(changes: readonly Change[]): void {
    if (changes.some(({ kind }) => kind === 'node' || kind === 'cluster')) {
      this.#checkedAtMs = -Infinity;
    }
  }

  async read(): Promise<SourceReport> {
    const nowMs = this.#context.wallMs();
    if (Math.abs(nowMs - this.#checkedAtMs) < RECHECK_MS) return this.#report;
    this.#checkedAtMs = nowMs;
    const found = await this.#foundAt(nowMs);
    return (this.#report = {
      found: found.length === 0 ? found : await this.#foundAt(await this.#agreedMs()),
    });
  }

  async #foundAt(nowMs: number): Promise<Found[]> {
    const { store } = this.#context;
    const parsed = new Map<string, Parsed>();
    const life = (id: string, pem: Uint8Array): Life | undefined => {
      const old = this.#parsed.get(id);
      const isKnown = old !== undefined && (old.pem === pem || bytesEqual(old.pem, pem));
      const entry = { pem, life: isKnown ? old.life : lifeOf(pem) };
      parsed.set(id, entry);
      return entry.life;
    };
    const found = store
      .view((view) => [...view.clusters.all()])
      .map((cluster) => ofRoot(cluster, life(cluster.id, cluster.rootCa.caCert), nowMs));
    const nodes = store.view((view) => [...view.nodes.all()]);
    await eachInTurns(this.#context, nodes, (node) => {
      found.push(ofNode(node, life(node.id, node.certificate.certificate), nowMs));
    });
    this.#parsed = parsed;
    return found.filter((each) => each !== undefined);
  }
}

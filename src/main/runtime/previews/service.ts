/** The `Previews` service: records and lists previews. */
import { urlOf } from '../../../shared/client/routes/http-routes.ts';
import type { Env } from '../../../shared/kit/env.ts';
import { patternOf, PREVIEWS_DEFAULT_MAX } from '../../../shared/model/previews.ts';
import { labelledRoutes } from '../../../shared/model/routes/http-routes.ts';
import { timestampOf } from '../../../shared/model/time.ts';
import { failedPrecondition, invalidArgument } from '../../../shared/rpc/refusals.ts';
import type { Preview, PreviewRecord } from '../../../shared/wire/gen/previews.ts';
import { tokenOfAuthor } from '../../cluster/rpc/author.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { isPreview, PREVIEWS } from '../../workloads/previews/stored.ts';
import { historyOf } from '../../workloads/releases/history.ts';
import { servicesOf } from '../../workloads/releases/snapshot.ts';
import type { NodeVolumes } from '../../workloads/volumes/node-volumes.ts';
import { allTokens } from '../tokens/stored.ts';
import { ordinaryParts, ordinaryText } from '../tokens/ordinary-stacks.ts';

export type PreviewsContext = {
  readonly store: Pick<Store, 'view' | 'update'>;
  /** With the leader's clock. */
  readonly env: Pick<Env, 'nowMs' | 'newId'>;
  readonly nodes: Pick<NodeVolumes, 'named' | 'namesOfStack'>;
};

const recordsOf = (view: View, pattern: string): PreviewRecord[] =>
  PREVIEWS.all(view)
    .map(({ value }) => value)
    .filter((record) => pattern === '' || record.pattern === pattern)
    .toSorted((a, b) => a.stack.localeCompare(b.stack, 'en', { numeric: true }));

function describe(view: View, record: PreviewRecord, nowMs: number): Preview {
  const services = servicesOf(view, record.stack);
  const routes = services.flatMap(({ spec }) => labelledRoutes(spec.annotations.labels));
  // A failed deploy may have changed no spec, and its commit does not run then.
  const current = historyOf(view, record.stack, nowMs).filter((release) => release.current);
  const release = current.find(({ outcome }) => outcome !== 'failed') ?? current[0];
  return {
    ...record,
    commit: release?.commit ?? '',
    dirty: release?.dirty ?? false,
    deployedAt: release?.time,
    services: services.length,
    urls: [...new Set(routes.map((route) => urlOf(route, [])))].toSorted(),
  };
}

export const listPreviews = ({ store, env }: PreviewsContext, pattern: string): Preview[] =>
  store.view((view) => recordsOf(view, pattern).map((each) => describe(view, each, env.nowMs())));

function limitFor(view: View, pattern: string, author = ''): number {
  const tokens = allTokens(view).filter(({ stack }) => stack === pattern);
  const own = tokens.find(({ name }) => name === tokenOfAuthor(author));
  const limits = (own === undefined ? tokens : [own]).map(({ maxStacks }) => maxStacks);
  return limits.length === 0 ? PREVIEWS_DEFAULT_MAX : Math.max(...limits);
}

/**
 * Volumes of which each node has its own are not in the store. One that names a record does not count: the record is
 * either stored, or was lost in a restore of the cluster.
 */
const hasOwnVolumesOnNodes = ({ nodes }: PreviewsContext, stack: string): boolean =>
  nodes.namesOfStack(stack).some((name) =>
    nodes
      .named(name)
      .values()
      .some(({ recordId }) => recordId === ''),
  );

export async function claimPreview(
  context: PreviewsContext,
  stack: string,
  author: string | undefined,
): Promise<void> {
  const { store, env } = context;
  const pattern = patternOf(stack);
  if (pattern === undefined) {
    throw invalidArgument(
      'cannot create the preview: invalid name; use lowercase letters, digits and single hyphens, as in shop-pr-42',
    );
  }
  const refusal = (cause: string) => failedPrecondition(`cannot create preview ${stack}: ${cause}`);
  await store.update((tx) => {
    if (isPreview(tx, stack)) return;
    const parts = new Set(ordinaryParts(tx, stack, env.nowMs()));
    if (hasOwnVolumesOnNodes(context, stack)) parts.add('volumes');
    if (parts.size > 0)
      throw refusal(
        `${ordinaryText(stack, [...parts])}. Choose another name, or let an admin remove those`,
      );
    const names = recordsOf(tx, pattern).map((record) => record.stack);
    const limit = limitFor(tx, pattern, author);
    if (names.length >= limit) {
      throw refusal(
        `the limit of ${pattern} is ${limit}, and these previews exist: ${names.join(', ')}. ` +
          'Remove one with "skein stack rm --volumes NAME", or create a token with a larger --max-stacks',
      );
    }
    PREVIEWS.create(tx, env.newId(), { stack, pattern, createdAt: timestampOf(env.nowMs()) });
  });
}

/**
 * What holds for a preview whoever calls. Tokens pass their own gate first, but the control socket passes none, so the
 * manager that answers a call applies a deployer's rules here too (PRV10).
 */
import { patternOf } from '../../../shared/model/previews.ts';
import { failedPrecondition, invalidArgument } from '../../../shared/rpc/refusals.ts';
import type { Method } from '../../../shared/rpc/service.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { ApiToken } from '../../../shared/wire/gen/tokens.ts';
import type { View } from '../../cluster/store/view.ts';
import { isPreview, requirePreview } from '../../workloads/previews/stored.ts';
import { DEPLOYER_RULES } from '../tokens/deployer/rules.ts';
import { StackScope } from '../tokens/stack-scope.ts';
import { ordinaryParts, ordinaryText } from '../tokens/ordinary-stacks.ts';
import type { PreviewsContext } from './service.ts';

const { Control, Previews, Registries, Releases, Runs, Tokens, Volumes } = SERVICES;

const pathsOf = (...methods: readonly Method[]): ReadonlySet<string> =>
  new Set(methods.map(({ path }) => path));

/** The calls that carry a spec. */
const CHECKED = pathsOf(
  Control.CreateService,
  Control.UpdateService,
  Control.CreateNetwork,
  Control.CreateSecret,
  Control.UpdateSecret,
  Control.CreateConfig,
  Control.UpdateConfig,
  Runs.CreateRun,
  Tokens.GetSpecApproval,
);

/** Besides reads and dry runs. `LockStack` and `RemoveStackData` look for the record themselves. */
const WITHOUT_RECORD = pathsOf(
  Previews.ClaimPreview,
  Previews.MakeOrdinary,
  Registries.ResolveImage,
  Releases.LockStack,
  Releases.UnlockStack,
  Releases.RemoveReleases,
  Volumes.RemoveStackData,
);

/** The fields that matter here, of any request. */
type Request = {
  readonly spec?: Pick<ServiceSpec, 'annotations'>;
  readonly serviceId?: string;
  readonly dryRun?: boolean;
};

type Call = {
  readonly method: Method;
  readonly request: unknown;
  /** The preview in its header. */
  readonly named: string | undefined;
};

function storesSomething({ access, path }: Method, { dryRun }: Request): boolean {
  const isRead = dryRun === true || /\/(?:Get|List)[A-Z]/.test(path);
  return (access === 'deployer' || access === 'admin') && !isRead && !WITHOUT_RECORD.has(path);
}

/** The stored service counts too, so that an update cannot take it out of its preview. */
function previewOfSpec(view: View, { spec, serviceId = '' }: Request): string | undefined {
  return [view.services.get(serviceId), spec && { spec }]
    .map((object) => object && stackOf(object))
    .find((stack) => isPreview(view, stack));
}

/** Answers the call with `answer`, unless it breaks a rule of previews. @throws RpcError */
export async function guard(
  { store, env }: Pick<PreviewsContext, 'store' | 'env'>,
  { method, request, named }: Call,
  answer: () => unknown,
): Promise<unknown> {
  const fields: Request = Object(request);
  if (named !== undefined && method.path !== Previews.ClaimPreview.path) {
    if (patternOf(named) === undefined) throw invalidArgument('the call names an invalid preview');
    const parts = store.view((view) => ordinaryParts(view, named, env.nowMs()));
    if (parts.length > 0) throw failedPrecondition(ordinaryText(named, parts));
    if (storesSomething(method, fields)) store.view((view) => requirePreview(view, named));
  }
  if (!CHECKED.has(method.path)) return await answer();
  // The plan of a first deploy comes before the record.
  const planned = method.path === Tokens.GetSpecApproval.path ? named : undefined;
  const stack = planned ?? store.view((view) => previewOfSpec(view, fields));
  if (stack === undefined) return await answer();
  const token = { ...ApiToken.create({ role: 'admin', stack }), pattern: patternOf(stack) };
  const scope = new StackScope(token, store);
  const rule = DEPLOYER_RULES.get(method.path);
  rule?.request?.(request, scope);
  const response = await answer();
  return rule?.response?.(response, scope) ?? response;
}

/** The calls of a deploy. For the role deployer, these rules come before those of other tokens with a stack. */
import { supersededIds } from '../../../../shared/client/deploy/external-versions.ts';
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { mountsOf } from '../../../../shared/model/tasks/docker-socket.ts';
import { PREDEFINED_LABEL } from '../../../../shared/model/networks/networks.ts';
import {
  type ReferenceKind,
  specReferences,
} from '../../../../shared/model/services/spec-references.ts';
import { updateConfigOf } from '../../../../shared/model/services/routed-updates.ts';
import { hasDefaultAction, wantsRollback } from '../../../../shared/model/services/undo-rule.ts';
import { updatedService } from '../../../../shared/model/services/updated-service.ts';
import { found, invalidArgument, required } from '../../../../shared/rpc/refusals.ts';
import type { Method } from '../../../../shared/rpc/service.ts';
import { withContainer } from '../../../../shared/spec/edit.ts';
import { imageComponent } from '../../../../shared/spec/image-names.ts';
import {
  type UpdateServiceRequest,
  UpdateServiceRequestRollback,
} from '../../../../shared/wire/gen/control.ts';
import type { Config, Network, Secret, Service } from '../../../../shared/wire/gen/objects.ts';
import { RegistryLogin } from '../../../../shared/wire/gen/registries.ts';
import { SERVICES } from '../../../../shared/wire/gen/services.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { decode, toBuffer } from '../../../cluster/rpc/calls.ts';
import { withOwnership } from '../cli-rules.ts';
import { ownService, rule, type StackRule, type StackScope, visible } from '../stack-scope.ts';
import {
  checkNetwork,
  checkNewPayload,
  checkPayloadLabels,
  checkService,
  refuse,
} from './checks.ts';
import { unlessAllowed, unlessOwn } from './finding.ts';
import { type Ownership, repositoryOf } from './ownership.ts';
import { checkQuota } from './quota.ts';
import { restoredBy } from './restoring.ts';
import { isStackPolicyName, stackPolicyName } from '../../../../shared/model/data/stack-policy.ts';
import {
  changesBackups,
  changesOwnBackups,
  endsInheritedBackups,
} from '../../../workloads/volumes/settings/stack-policies.ts';

/** A rule that only looks at the request. */
const checked = <Request, Response>(
  method: Parameters<typeof rule<Request, Response>>[0],
  check: (request: Request, own: Ownership) => NoInfer<Request> | void,
) =>
  rule(method, { request: (request, scope) => withOwnership(scope, (own) => check(request, own)) });

const requireOwn = (own: Ownership, kind: ReferenceKind, id: string): void =>
  visible(own.has(own.object(kind, id)), kind, id);

const storedService = ({ services }: Ownership, id: string): Service =>
  found(
    services.find((service) => service.id === id),
    'service',
    id,
  );

/** A rollback must not bring back what an admin has taken away. */
const checkRollback = (own: Ownership, { spec, previousSpec = spec }: Service): void =>
  checkService(own, previousSpec, restoredBy(own, previousSpec) ?? spec);

const reactionOf = (spec: ServiceSpec) => [updateConfigOf(spec, 'update'), hasDefaultAction(spec)];

/** An unfinished update keeps its rollback target, so new update settings could make the leader restore that (TOK80). */
function checkFailureAction(own: Ownership, spec: ServiceSpec): void {
  const stored = own.services.find((each) => each.spec.annotations.name === spec.annotations.name);
  if (stored === undefined || !wantsRollback(spec)) return;
  if (deepEqual(reactionOf(spec), reactionOf(stored.spec))) return;
  const { previousSpec } = updatedService(stored, spec, stored.meta.version);
  checkRollback(own, { ...stored, previousSpec });
}

/** A deployer cannot read the stored registry login, so it is kept here. It is not for other repositories. */
function withStoredLogin(spec: ServiceSpec, stored: ServiceSpec): ServiceSpec {
  const [next, before] = [spec.task.runtime, stored.task.runtime];
  if (next?.case !== 'container' || before?.case !== 'container') return spec;
  if (repositoryOf(next.value.image) !== repositoryOf(before.value.image)) return spec;
  return withContainer(spec, { pullOptions: next.value.pullOptions ?? before.value.pullOptions });
}

/** Returns the spec to store. It may keep the settings of the stored spec, or be the one that the token has replaced. */
function checkWrite(
  own: Ownership,
  spec: ServiceSpec,
  stored?: ServiceSpec,
  isPlanned = false,
): ServiceSpec {
  const restored = restoredBy(own, spec);
  checkService(own, spec, restored ?? stored, isPlanned);
  checkFailureAction(own, spec);
  return withStoredLogin(withStoredLogin(spec, stored ?? spec), restored ?? spec);
}

function checkUpdate(request: UpdateServiceRequest, own: Ownership): UpdateServiceRequest {
  const stored = storedService(own, request.serviceId);
  // The leader refuses an older version, so it replaces exactly the spec that was compared here.
  if (required(request.serviceVersion, 'the service version').index > stored.meta.version.index) {
    throw invalidArgument('the service does not have this version yet');
  }
  const spec = checkWrite(own, required(request.spec, 'the service spec'), stored.spec);
  if (request.rollback !== UpdateServiceRequestRollback.NONE) checkRollback(own, stored);
  return { ...request, spec };
}

/** A plan also needs the external objects that the stack uses, and networks such as `ingress` and `host`. */
const usable = <T extends Config | Network | Secret>(
  kind: ReferenceKind,
  objects: readonly T[],
  scope: StackScope,
): readonly T[] =>
  withOwnership(scope, (own) => {
    const references = own.services
      .flatMap(({ spec }) => specReferences(spec))
      .filter((each) => each.kind === kind);
    const used = new Set(references.map(({ id, name }) => id || own.view.secrets.byName(name)?.id));
    return objects.filter(
      (object) =>
        own.has(object) ||
        used.has(object.id) ||
        ('ingress' in object.spec &&
          (object.spec.ingress || PREDEFINED_LABEL in object.spec.annotations.labels)),
    );
  });

/** A plan finds out with a dry run that it need not change a volume. */
function checkVolume(
  { name, dryRun }: { readonly name: string; readonly dryRun: boolean },
  own: Ownership,
): void {
  const isMounted = own.services.some(({ spec }) =>
    mountsOf(spec.task).some(({ source }) => source === name),
  );
  refuse(own, unlessOwn((dryRun && isMounted) || own.hasVolume(name), `the volume ${name}`));
}

const { Control, ImageBlobs, Images, Operator, Registries, Tokens, Volumes } = SERVICES;

/** The calls of a plan's steps, other than those for services, that a rule may refuse. */
const PLANNED_CALLS: readonly Method[] = [
  Control.CreateNetwork,
  Control.CreateSecret,
  Control.UpdateSecret,
  Control.CreateConfig,
  Control.UpdateConfig,
  Volumes.SetMode,
  Volumes.SetSettings,
];

/** Applies the call's own rule, so that a plan and its deploy cannot disagree. */
function checkPlannedCall(path: string, request: Uint8Array, scope: StackScope): void {
  const method = PLANNED_CALLS.find((each) => each.path === path);
  if (method !== undefined)
    DEPLOYER_RULES.get(path)?.request?.(decode(method, toBuffer(request)), scope);
}

export const DEPLOYER_RULES: ReadonlyMap<string, StackRule> = new Map([
  rule(SERVICES.Consequences.GetComposeProject, {
    request: ({ stack }, scope) => ({ stack: scope.only(stack) }),
  }),
  rule(SERVICES.Consequences.ListSentArchives, {
    request: ({ stack }, scope) => ({ stack: scope.only(stack) }),
  }),
  checked(SERVICES.Consequences.GetSentPreview, ({ volume }, own) =>
    refuse(own, unlessOwn(own.hasVolume(volume), `the volume ${volume}`)),
  ),
  checked(Control.CreateService, ({ spec }, own) => ({
    spec: checkWrite(own, required(spec, 'the service spec')),
  })),
  checked(Control.UpdateService, checkUpdate),
  checked(Operator.RollbackService, ({ serviceId }, own) =>
    checkRollback(own, storedService(own, serviceId)),
  ),
  rule(Control.RemoveService, ownService),
  rule(Tokens.GetSpecApproval, {
    request: ({ spec, isLater, call, request }, scope) =>
      withOwnership(scope, (own) => {
        if (call !== '') checkPlannedCall(call, request, scope);
        const stored = own.services.find(
          (each) => each.spec.annotations.name === spec?.annotations.name,
        );
        if (spec === undefined) return;
        if (isLater) checkService(own, spec, stored?.spec, true);
        else checkWrite(own, spec, stored?.spec, true);
      }),
    response: (_, scope) =>
      scope.view(({ secrets, configs, services }) => ({
        isRestricted: true,
        supersededIds: supersededIds(
          scope.stack,
          { secret: [...secrets.all()], config: [...configs.all()] },
          [...services.all()],
        ),
      })),
  }),

  rule(Control.ListNetworks, {
    response: ({ networks }, scope) => ({ networks: usable('network', networks, scope) }),
  }),
  checked(Control.CreateNetwork, ({ spec }, own) =>
    checkNetwork(own, required(spec, 'the network spec')),
  ),
  checked(Control.RemoveNetwork, ({ networkId }, own) => {
    requireOwn(own, 'network', networkId);
    return { networkId, name: '' };
  }),

  rule(Control.ListSecrets, {
    response: ({ secrets }, scope) => ({ secrets: usable('secret', secrets, scope) }),
  }),
  checked(Control.CreateSecret, ({ spec }, own) =>
    checkNewPayload(own, 'secret', required(spec, 'the secret spec')),
  ),
  checked(Control.UpdateSecret, ({ secretId, spec }, own) => {
    requireOwn(own, 'secret', secretId);
    const next = required(spec, 'the secret spec');
    checkPayloadLabels(own, next);
    checkQuota(own, next, own.view.secrets.get(secretId)?.spec);
  }),
  checked(Control.RemoveSecret, ({ secretId }, own) => requireOwn(own, 'secret', secretId)),

  rule(Control.ListConfigs, {
    response: ({ configs }, scope) => ({ configs: usable('config', configs, scope) }),
  }),
  checked(Control.CreateConfig, ({ spec }, own) =>
    checkNewPayload(own, 'config', required(spec, 'the config spec')),
  ),
  checked(Control.UpdateConfig, ({ configId, spec }, own) => {
    requireOwn(own, 'config', configId);
    const next = required(spec, 'the config spec');
    checkPayloadLabels(own, next);
    checkQuota(own, next, own.view.configs.get(configId)?.spec);
  }),
  checked(Control.RemoveConfig, ({ configId }, own) => requireOwn(own, 'config', configId)),

  checked(Volumes.SetMode, (request, own) => {
    checkVolume(request, own);
    const isAllowed = request.dryRun || !endsInheritedBackups(own.view, request);
    refuse(own, unlessAllowed(isAllowed, `the backups of volume ${request.name}`));
  }),
  checked(Volumes.SetSettings, (request, own) => {
    const { name, parts, dryRun } = request;
    if (name === stackPolicyName(own.token.stack)) {
      const isAllowed = dryRun || !changesBackups(own.view, request);
      refuse(own, unlessAllowed(isAllowed, `the backups of stack ${own.token.stack}`));
      return;
    }
    refuse(own, unlessAllowed(!isStackPolicyName(name), 'the settings of another stack'));
    checkVolume(request, own);
    if (dryRun || (parts.length > 0 && !parts.includes('backup'))) return;
    // A shorter retention deletes backups, which are what is left after a key was stolen.
    refuse(
      own,
      unlessAllowed(!changesOwnBackups(own.view, request), `the backups of volume ${name}`),
    );
  }),

  // The leader checks the volumes against this stack.
  rule(SERVICES.Backups.CreateDeployerBackup, {
    request: (request, scope) => ({ ...request, stack: scope.only(request.stack) }),
  }),

  checked(SERVICES.Runs.CreateRun, (request, own) => {
    const { serviceId, image, spec } = request;
    const id = spec === undefined ? serviceId : own.view.services.byName(spec.annotations.name)?.id;
    const stored = id === undefined ? undefined : storedService(own, id).spec;
    refuse(own, unlessAllowed(image === '' || own.mayRun(image), `the image ${image}`));
    if (spec === undefined) return request;
    checkService(own, spec, stored);
    return { ...request, spec: withStoredLogin(spec, stored ?? spec) };
  }),
  rule(SERVICES.Runs.RemoveRun, ownService),

  rule(ImageBlobs.ListMissing, {}),
  rule(ImageBlobs.Put, {}),
  rule(Images.Commit, {
    request: ({ name }, scope) => {
      const prefix = `${imageComponent(scope.stack)}/`;
      if (!name.startsWith(prefix))
        throw scope.refusal(`use an image name that begins with ${prefix}`);
    },
  }),
  checked(Registries.ResolveImage, ({ image }, own) =>
    refuse(own, unlessAllowed(own.mayRun(image), `the image ${image}`)),
  ),
  checked(Registries.PullServiceImage, (request, own) => {
    const spec = required(request.spec, 'the service spec');
    const stored = own.view.services.byName(spec.annotations.name);
    if (stored !== undefined)
      refuse(own, unlessAllowed(own.has(stored), `the name ${spec.annotations.name}`));
    return { spec: checkWrite(own, spec, stored?.spec, true) };
  }),
  rule(Registries.ListRegistryLogins, {
    response: ({ logins }) => ({
      logins: logins.map(({ host }) => RegistryLogin.create({ host })),
    }),
  }),
]);

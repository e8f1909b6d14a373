/** Secrets, whose data this API accepts but never returns (CTL40 to CTL46). */
import { bytesEqual } from '../../../shared/kit/deep-equal.ts';
import { labelsProblems } from '../../../shared/model/checks/name-checks.ts';
import { secretProblems } from '../../../shared/model/checks/payload-checks.ts';
import { TOKEN_SECRET_PREFIX } from '../../../shared/model/tokens.ts';
import {
  type CreateSecretRequest,
  type GetSecretRequest,
  type ListSecretsRequest,
  type RemoveSecretRequest,
  RemoveSecretResponse,
  type UpdateSecretRequest,
} from '../../../shared/wire/gen/control.ts';
import { Secret } from '../../../shared/wire/gen/objects.ts';
import type { SecretSpec } from '../../../shared/wire/gen/specs.ts';
import { EMPTY_BYTES } from '../../../shared/wire/runtime.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import type { Handlers } from '../../cluster/rpc/service.ts';
import type { ControlContext } from './context.ts';
import { ANNOTATIONS, listUnion } from './filters.ts';
import { inUse, secretUsers, serviceNames, userSecret } from './references.ts';
import { found, invalidArgument, refuseProblems, required } from '../../../shared/rpc/refusals.ts';
import { inWords } from './store-errors.ts';

type SecretHandlers = Pick<
  Handlers<'Control'>,
  'CreateSecret' | 'GetSecret' | 'ListSecrets' | 'UpdateSecret' | 'RemoveSecret'
>;

export function secretHandlers(context: ControlContext): SecretHandlers {
  return {
    CreateSecret: async (request) => ({ secret: redactedSecret(await create(context, request)) }),
    GetSecret: (request) => ({ secret: redactedSecret(get(context, request)) }),
    ListSecrets: (request) => ({ secrets: list(context, request).map(redactedSecret) }),
    UpdateSecret: async (request) => ({ secret: redactedSecret(await update(context, request)) }),
    RemoveSecret: async (request) => remove(context, request),
  };
}

export function redactedSecret(secret: Secret): Secret {
  return { ...secret, spec: { ...secret.spec, data: EMPTY_BYTES } };
}

async function create(context: ControlContext, request: CreateSecretRequest): Promise<Secret> {
  const spec = required(request.spec, 'the secret spec');
  refuseProblems(secretProblems(spec));
  await refuseUnknownDriver(context, spec);
  const id = context.env.newId();
  const { name } = spec.annotations;
  const taken = () => new RpcError(Code.ALREADY_EXISTS, `secret ${name} already exists`);
  return context.store.update((tx) => {
    inWords({ NAME_CONFLICT: taken }, () => tx.secrets.create(Secret.create({ id, spec })));
    return found(tx.secrets.get(id), 'secret', id);
  });
}

async function refuseUnknownDriver(
  { secretDriverProblem }: ControlContext,
  { driver }: SecretSpec,
): Promise<void> {
  const problem = driver && (await secretDriverProblem(driver.name));
  if (problem !== undefined) throw invalidArgument(`plugin "${driver?.name}" ${problem}`);
}

function get({ store }: ControlContext, { secretId }: GetSecretRequest): Secret {
  if (secretId === '') throw invalidArgument('secret ID must be provided');
  return found(
    store.view((view) => userSecret(view, secretId)),
    'secret',
    secretId,
  );
}

function list({ store }: ControlContext, { filters }: ListSecretsRequest): readonly Secret[] {
  const secrets = store.view((view) => listUnion(view.secrets, filters, ANNOTATIONS.labels));
  return secrets.filter((secret) => !secret.internal);
}

function update({ store }: ControlContext, request: UpdateSecretRequest): Promise<Secret> {
  const id = required(request.secretId, 'the secret ID');
  const version = required(request.secretVersion, 'the secret version');
  const { annotations, data } = required(request.spec, 'the secret spec');
  refuseProblems(labelsProblems(['annotations', 'labels'], annotations.labels));
  return store.update((tx) => {
    const stored = found(userSecret(tx, id), 'secret', id);
    const { spec } = stored;
    const isSame =
      annotations.name === spec.annotations.name &&
      (data.length === 0 || bytesEqual(data, spec.data));
    if (!isSame) throw invalidArgument('only updates to Labels are allowed');
    tx.secrets.update({
      ...stored,
      meta: { ...stored.meta, version },
      spec: { ...spec, annotations: { ...spec.annotations, labels: annotations.labels } },
    });
    return found(tx.secrets.get(id), 'secret', id);
  });
}

async function remove(
  { store }: ControlContext,
  { secretId }: RemoveSecretRequest,
): Promise<RemoveSecretResponse> {
  if (secretId === '') throw invalidArgument('secret ID must be provided');
  await store.update((tx) => {
    // Clients remove a token in this way if a leader did not know the call for it (TOK9).
    const stored = tx.secrets.get(secretId);
    const isToken = stored?.spec.annotations.name.startsWith(TOKEN_SECRET_PREFIX) === true;
    const secret = isToken ? stored : userSecret(tx, secretId);
    if (secret === undefined) {
      throw new RpcError(Code.NOT_FOUND, `could not find secret ${secretId}`);
    }
    const users = serviceNames(secretUsers(tx, secretId));
    const { name } = secret.spec.annotations;
    if (users.length > 0) throw inUse(`secret '${name}'`, 'service', users);
    tx.secrets.remove(secretId);
  });
  return RemoveSecretResponse.create();
}

/** Each registry login is an internal secret, named after its host. */
import { encodeAuth, registryOfImage } from '../../../../shared/model/images/registries.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import { StoredRegistryLogin } from '../../../../shared/wire/gen/registries.ts';
import type { ContainerSpec } from '../../../../shared/wire/gen/specs.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import { type Entry, SecretKind } from '../../../cluster/store/secret-kind.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';

const NAME_PREFIX = 'com.skein.registry/';
const logins = new SecretKind(NAME_PREFIX, StoredRegistryLogin);

export type LoginEntry = Entry<StoredRegistryLogin>;

export const loginFor = (view: View, host: string): LoginEntry | undefined =>
  logins.entry(view, host);

export const allLogins = (view: View): LoginEntry[] => logins.entries(view);

export const putLogin = (tx: Transaction, entry: LoginEntry): void =>
  logins.write(tx, entry.id, entry, entry.login.host);

/** Tasks of one service version share their spec, so its image is parsed once. */
const hosts = new WeakMap<ContainerSpec, string | undefined>();

/**
 * The task as its node gets it: with the login for its image's registry, until it runs. Both `task` and the
 * result are undefined where that is the stored task.
 */
export function withRegistryLogin(
  view: View,
  row: TaskRow,
  task: Task | undefined,
): Task | undefined {
  if (row.state >= TaskState.RUNNING) return task;
  const stored = row.shared().spec.runtime;
  if (stored?.case !== 'container') return task;
  const host = hosts.getOrInsertComputed(stored.value, ({ image }) => registryOfImage(image));
  const entry = host === undefined ? undefined : loginFor(view, host);
  if (entry === undefined) return task;
  const { login, password } = entry;
  const registryAuth = encodeAuth(login.host, { username: login.username, password });
  const whole = task ?? row.toTask();
  const { runtime } = whole.spec;
  const container = runtime?.case === 'container' ? runtime.value : stored.value;
  const value = { ...container, pullOptions: { registryAuth } };
  return { ...whole, spec: { ...whole.spec, runtime: { case: 'container', value } } };
}

/** The same for a task that is not stored yet, whose image a node pulls in advance. */
export function withLoginOfImage(view: View, task: Task): Task {
  const { runtime } = task.spec;
  if (runtime?.case !== 'container') return task;
  const host = registryOfImage(runtime.value.image);
  const entry = host === undefined ? undefined : loginFor(view, host);
  if (entry === undefined) return task;
  const { login, password } = entry;
  const registryAuth = encodeAuth(login.host, { username: login.username, password });
  const value = { ...runtime.value, pullOptions: { registryAuth } };
  return { ...task, spec: { ...task.spec, runtime: { case: 'container', value } } };
}

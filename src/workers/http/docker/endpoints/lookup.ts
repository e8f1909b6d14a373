/** Finds objects as Docker does: by ID, then by name, then by the start of an ID. */
import type { Control } from '../../../../shared/client/cluster.ts';
import { ClientError } from '../../../../shared/client/errors.ts';
import { findService, findTask } from '../../../../shared/client/lookup.ts';
import { Code, unless } from '../../../../shared/rpc/errors.ts';
import type { Service, Task } from '../../../../shared/wire/gen/objects.ts';

const WHOLE_ID = /^[0-9a-z]{25}$/;

/** Clients that wait poll by ID, which takes one call. */
export async function serviceOf(control: Control, reference: string): Promise<Service> {
  const byId = WHOLE_ID.test(reference)
    ? await unless(Code.NOT_FOUND, control.GetService({ serviceId: reference }))
    : undefined;
  return byId?.service ?? findService(control, reference);
}

export async function taskOf(control: Control, reference: string): Promise<Task> {
  const byId = await unless(Code.NOT_FOUND, control.GetTask({ taskId: reference }));
  return byId?.task ?? findTask(control, reference);
}

/** The result, or undefined if nothing has that name. */
export async function ifFound<T>(lookup: Promise<T>): Promise<T | undefined> {
  try {
    return await lookup;
  } catch (error) {
    if (error instanceof ClientError && error.code === 'not-found') return undefined;
    throw error;
  }
}

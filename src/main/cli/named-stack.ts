/**
 * The stack that the running command is about, which every call of the command names in a header. A pattern's key
 * reaches only the preview that a call names, and the client does not know what its key is. Any command can have several
 * connections, so the name travels beside the arguments, and no command has to pass it on.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { patternOf } from '../../shared/model/previews.ts';
import { PREVIEW_HEADER, STACK_HEADER } from '../../shared/rpc/preview-header.ts';

const running = new AsyncLocalStorage<Record<string, string>>();

/** For the code that runs after this call, and for all that it starts. */
export const beginCommand = (): void => running.enterWith({});

/** An object that changes when the command names a stack. */
export const commandHeaders = (): Record<string, string> => running.getStore() ?? {};

/** Matters only to a pattern's key, so names that no preview can have are left out. */
export function nameStack(stack: string | undefined): void {
  const headers = commandHeaders();
  if (stack !== undefined && patternOf(stack) !== undefined) headers[STACK_HEADER] = stack;
  else Reflect.deleteProperty(headers, STACK_HEADER);
}

/** The files say that the stack is a preview, so it is one for an admin too. */
export function namePreview(stack: string): void {
  commandHeaders()[PREVIEW_HEADER] = stack;
}

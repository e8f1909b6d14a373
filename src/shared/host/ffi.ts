/** Loads node:ffi without its ExperimentalWarning, which would be a line of plain text in the node's JSON log. */
export function loadFfi() {
  const { emitWarning } = Object.getOwnPropertyDescriptors(process);
  process.emitWarning = () => undefined;
  try {
    return process.getBuiltinModule('node:ffi');
  } finally {
    Object.defineProperty(process, 'emitWarning', emitWarning);
  }
}

/**
 * Asks for a secret, which may be pasted, without showing it (ENV22).
 *
 * A paste arrives in pieces, and its line breaks look like the Enter key. Ending at the first one would store a part of
 * the value, and leave the rest for the shell to run. So the prompt asks the terminal to mark pastes ("bracketed
 * paste"), and ends only at a key outside the marks. For a terminal that has no marks, it also waits a moment after
 * Enter. If a further line follows, only Ctrl-D ends the input.
 */
import { emitKeypressEvents, type Key } from 'node:readline';
import { CommandError } from '../command-error.ts';
import { markPastes, processTerminal } from './terminal.ts';

const QUIET_MS = 500;
const [CTRL_C, CTRL_D, CTRL_U] = ['\u0003', '\u0004', '\u0015'];

/** What has been typed and pasted. */
class Input {
  readonly #maxLength: number;
  #keys: string[] = [];
  #isPasting = false;
  /** The line breaks since the last other key. They belong to the value only if more follows. */
  #breaks: string[] = [];
  #isClosed = false;
  hasUnmarkedLines = false;
  /** Why the value cannot be used. */
  problem: string | undefined;

  constructor(maxLength: number) {
    this.#maxLength = maxLength;
  }

  get isComplete(): boolean {
    return (
      this.#isClosed || (!this.#isPasting && this.#breaks.length > 0 && !this.hasUnmarkedLines)
    );
  }

  /** Terminals send a line break as CR. */
  get text(): string {
    const keys = this.hasUnmarkedLines ? [...this.#keys, ...this.#breaks] : this.#keys;
    return keys.join('').replaceAll(/\r\n?/g, '\n');
  }

  add({ name, sequence = '' }: Key): void {
    if (sequence === CTRL_C) this.cancel();
    else if (name === 'paste-start' || name === 'paste-end')
      this.#isPasting = name === 'paste-start';
    else if (this.#isPasting) this.#append(sequence);
    else if (sequence === CTRL_D) this.#isClosed = true;
    else if (sequence === '\r' || sequence === '\n') this.#breaks.push(sequence);
    else if (name === 'backspace') this.#keys.pop();
    else if (sequence === CTRL_U) this.#keys = [];
    else if (/[^\t\P{Cc}]/u.test(sequence))
      this.problem ??= 'it has a control key, such as an arrow';
    else {
      this.hasUnmarkedLines ||= this.#breaks.length > 0;
      this.#append(sequence);
    }
  }

  cancel(): void {
    this.problem = 'the input was cancelled';
    this.#isClosed = true;
  }

  #append(key: string): void {
    if (this.#isClosed) this.problem ??= 'more input followed Ctrl-D';
    if (key === '\uFFFD') this.problem ??= 'it is not UTF-8 text';
    if (this.#keys.length > this.#maxLength) this.problem ??= 'it is too long';
    else this.#keys.push(this.#breaks.join('') + key);
    this.#breaks = [];
  }
}

/**
 * Standard input must be a terminal.
 *
 * @param maxLength in characters. A longer input is still read to its end
 * @throws CommandError if the user cancels, or the value may differ from the intended one
 */
export async function askHidden(question: string, maxLength: number): Promise<string> {
  const { stdin } = process;
  const { err, live } = processTerminal();
  const input = new Input(maxLength);
  const { promise, resolve } = Promise.withResolvers<void>();
  const quiet = setTimeout(() => input.isComplete && resolve(), QUIET_MS);
  const onKey = (_: unknown, key: Key): void => {
    const hadLines = input.hasUnmarkedLines;
    input.add(key);
    if (input.hasUnmarkedLines && !hadLines)
      err('\nThe value has several lines. Press Ctrl-D at its end.');
    quiet.refresh();
  };
  const onEnd = (): void => {
    input.cancel();
    resolve();
  };
  emitKeypressEvents(stdin);
  stdin.setRawMode(true).on('keypress', onKey).on('end', onEnd).resume();
  if (live) markPastes(true);
  err(question);
  await promise;
  clearTimeout(quiet);
  stdin.off('keypress', onKey).off('end', onEnd).setRawMode(false).pause();
  if (live) markPastes(false);
  err('\n');
  if (input.problem === undefined) return input.text;
  throw new CommandError(`cannot read the value: ${input.problem}; nothing was changed`);
}

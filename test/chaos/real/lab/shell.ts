import { tryRun } from '../../../support/run.ts';

/** Runs a script without blocking the clients, and returns its output. @throws Error if a command in it fails */
export async function shell(script: string, prefix: readonly string[] = []): Promise<string> {
  const [program, ...args] = [...prefix, 'bash', '-ec', script];
  const { code, stdout, stderr } = await tryRun(program, ...args);
  if (code !== 0) throw new Error(`cannot run "${script}": exit code ${code}: ${stderr}`);
  return stdout.trim();
}

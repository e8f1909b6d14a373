/** Calls a plugin with Docker Engine's protocol: JSON by POST, with errors in `Err`. */
import { type IncomingMessage, request as requestPlain } from 'node:http';
import { request as requestSecure } from 'node:https';
import { readResponse } from '../../../shared/host/http.ts';
import { type PluginAddress, PluginError } from './find-plugin.ts';

const ACCEPT = 'application/vnd.docker.plugins.v1.2+json';
const LIMITS = {
  /** The call delays the node's other tasks. */
  timeoutMs: 10_000,
  /** More than the largest secret in base64. */
  answerBytes: 1 << 20,
} as const;

function post(address: PluginAddress, path: string, body: string): Promise<IncomingMessage> {
  const { isSecure, ...options } = address;
  return new Promise((resolve, reject) => {
    const send = isSecure ? requestSecure : requestPlain;
    const headers = { accept: ACCEPT, 'content-type': 'application/json' };
    const signal = AbortSignal.timeout(LIMITS.timeoutMs);
    const call = send({ ...options, path, method: 'POST', headers, signal }, resolve);
    call.on('error', reject);
    call.end(body);
  });
}

async function textOf(answer: IncomingMessage): Promise<string> {
  const tooLarge = 'the response is too large';
  if (Number(answer.headers['content-length']) > LIMITS.answerBytes)
    answer.destroy(new Error(tooLarge));
  return (await readResponse(answer, LIMITS.answerBytes, tooLarge)).body.toString();
}

/** Resolves with the plugin's response. @throws PluginError */
export async function callPlugin(
  address: PluginAddress,
  path: string,
  body: object,
): Promise<Readonly<Record<string, unknown>>> {
  try {
    const answer = await post(address, path, JSON.stringify(body));
    const text = await textOf(answer);
    const parsed = text.trim() === '' ? {} : parse(text);
    const problem = parsed?.['Err'];
    if (typeof problem === 'string' && problem !== '') throw new PluginError(problem);
    if (answer.statusCode !== 200)
      throw new PluginError(`the plugin returned status ${answer.statusCode}`);
    if (parsed === undefined) throw new PluginError('the response is not a JSON object');
    return parsed;
  } catch (error) {
    if (error instanceof PluginError) throw error;
    const isLate = error instanceof Error && error.name === 'AbortError';
    const text = error instanceof Error ? error.message : String(error);
    const seconds = LIMITS.timeoutMs / 1000;
    throw new PluginError(isLate ? `no answer within ${seconds} s` : text, { cause: error });
  }
}

function parse(text: string): Record<string, unknown> | undefined {
  try {
    const parsed: unknown = JSON.parse(text);
    return typeof parsed === 'object' && parsed !== null ? { ...parsed } : undefined;
  } catch {
    return undefined;
  }
}

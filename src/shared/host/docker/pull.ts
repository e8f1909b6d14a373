/** One pull of an image by the engine. */
import type Docker from 'dockerode';
import { linesOf } from '../streams.ts';
import { call } from './calls.ts';

export type PullRequest = {
  readonly repository: string;
  /** A tag or a digest. */
  readonly version: string;
  /** The client's encoded credentials, or ''. */
  readonly auth: string;
  readonly signal: AbortSignal;
  /** Called for each progress report, except repeated ones. */
  readonly onProgress?: (report: PullLine) => void;
};

export type PullLine = {
  readonly id?: string;
  readonly error?: string;
  readonly errorDetail?: { readonly message?: string };
  readonly status?: string;
  readonly progress?: string;
};

/** @throws the error of the registry or the engine */
export async function pull(docker: Docker, request: PullRequest): Promise<void> {
  const { repository, version, auth, signal, onProgress } = request;
  const options = {
    fromImage: repository,
    tag: version,
    abortSignal: signal,
    // The credentials are passed on unchanged, whatever their scheme.
    ...(auth !== '' && { authconfig: { key: auth } }),
  };
  await followProgress(await call(async () => docker.createImage(options)), onProgress);
}

/** Consumes the progress stream of a pull or a load. @throws the error that it reports */
export async function followProgress(
  stream: NodeJS.ReadableStream,
  onProgress?: PullRequest['onProgress'],
): Promise<void> {
  const lastByLayer = new Map<string | undefined, string>();
  await call(async () => {
    for await (const line of linesOf(stream)) {
      const report = pullLine(line);
      // `error` is deprecated in favour of `errorDetail`.
      const problem = report.errorDetail?.message ?? report.error;
      if (problem !== undefined) throw new Error(problem);
      if (lastByLayer.get(report.id) === line || report.status?.startsWith('Retrying')) continue;
      lastByLayer.set(report.id, line);
      onProgress?.(report);
    }
  });
}

function pullLine(line: string): PullLine {
  if (line.trim() === '') return {};
  const parsed: unknown = JSON.parse(line);
  return typeof parsed === 'object' && parsed !== null ? parsed : {};
}

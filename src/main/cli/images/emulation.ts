/** Explains a build that fails because the engine cannot execute the programs of another platform. */
import { type DockerCli, DockerError, ProgressError } from './docker-cli.ts';
import { type ImagePlatform, isSamePlatform, parsePlatform, platformsText } from './platforms.ts';

const SYMPTOM = 'exec format error';
const REMEDY =
  'Install the package qemu-user-static, or add docker/setup-qemu-action to a GitHub workflow';

/** Runs a build, and adds the advice to its error where that applies. */
export async function withEmulationAdvice<T>(
  docker: DockerCli,
  platforms: readonly ImagePlatform[],
  build: () => Promise<T>,
): Promise<T> {
  try {
    return await build();
  } catch (error) {
    if (!(error instanceof ProgressError) || error.tail?.includes(SYMPTOM) === false) throw error;
    const own = await docker.output(['version', '--format={{.Server.Os}}/{{.Server.Arch}}']).then(
      (text) => text.trim(),
      // If the engine has stopped, the build's error says more.
      () => Promise.reject(error),
    );
    const foreign = platforms.filter((platform) => !isSamePlatform(platform, parsePlatform(own)));
    if (foreign.length === 0) throw error;
    const start = error.tail === undefined ? `If Docker reported "${SYMPTOM}", a` : 'A';
    throw new DockerError(
      `${error.message}\n${start} build for ${platformsText(foreign)} on ${own} needs emulation. ${REMEDY}`,
    );
  }
}

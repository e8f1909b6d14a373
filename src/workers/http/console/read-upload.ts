/** Turns uploaded files into a stack. It has no access to the manager's disk or environment. */
import type { DesiredStack } from '../../../shared/client/deploy/steps.ts';
import { DEPLOY_LIMITS, type DeployInput } from '../../../shared/console/protocol.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { fileKind } from '../../../shared/stack/compose/kind.ts';
import { readStack } from '../../../shared/stack/in-memory.ts';
import { ConfigError, problemLines, PROBLEMS_MAX } from '../../../shared/stack/problems.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';

/** Where the files seem to be. It is deep, so that a path such as `../data` is still recognised as relative. */
const ROOT = '/(upload)';
const DIRECTORY = ROOT + '/_'.repeat(16);

const SERVICES_MAX = 200;

export type ReadUpload = {
  /** Absent if there are errors. */
  readonly desired?: DesiredStack;
  readonly errors: readonly string[];
  readonly warnings: readonly string[];
};

export const refused = (...errors: readonly string[]): ReadUpload => ({ errors, warnings: [] });

const withOwnNames = (lines: readonly string[]): readonly string[] =>
  lines.slice(0, PROBLEMS_MAX + 1).map((line) => line.replaceAll(`${DIRECTORY}/`, ''));

function relativeBinds(spec: ServiceSpec): readonly string[] {
  return containerOf(spec)
    .mounts.filter(({ source, volumeOptions }) =>
      [source, ...Object.values(volumeOptions?.driverConfig?.options ?? {})].some((path) =>
        path.startsWith(ROOT),
      ),
    )
    .map(
      ({ target }) =>
        `service ${spec.annotations.name}: cannot mount a relative path at ${target}: uploaded ` +
        'files are not copied to the nodes; use a named volume for data or a config for a file, or deploy with "skein stack deploy"',
    );
}

function sizeProblem(input: DeployInput, files: ReadonlyMap<string, Buffer>): string | undefined {
  const { bytes, composeBytes } = DEPLOY_LIMITS;
  const variables = Buffer.byteLength(Object.entries(input.variables).join());
  const total = files.values().reduce((sum, data) => sum + data.length, variables);
  const large = input.compose.find((name) => (files.get(name)?.length ?? 0) > composeBytes);
  if (total > bytes) return `the files and variables exceed the limit of ${bytes >> 20} MiB`;
  return large && `${large} exceeds the limit of ${composeBytes >> 10} KiB for a Compose file`;
}

export function readUpload(input: DeployInput): ReadUpload {
  const files = new Map(
    input.files.map((file) => [
      file.name,
      'text' in file ? Buffer.from(file.text) : Buffer.from(file.base64, 'base64'),
    ]),
  );
  const [first, ...others] = input.compose;
  if (first === undefined) return refused('there is no Compose file');
  if (input.stack === '') return refused('the stack has no name');
  if (files.size < input.files.length) return refused('two files have the same name');
  const tooLarge = sizeProblem(input, files);
  if (tooLarge !== undefined) return refused(`${tooLarge}; use "skein stack deploy"`);
  try {
    const clusterFile = input.compose.find(
      (name) => fileKind({ path: '', bytes: files.get(name) ?? Buffer.alloc(0) }) === 'cluster',
    );
    if (clusterFile !== undefined) {
      return refused(`${clusterFile} is a cluster file; convert it with "skein stack config"`);
    }
    const stack = readStack({
      name: input.stack,
      files: Object.fromEntries(files),
      composeFiles: [first, ...others],
      directory: DIRECTORY,
      // `$PWD/data` is a relative path too, and must not become the server's `/data`.
      variables: { PWD: DIRECTORY, ...input.variables },
    });
    const { owner, networks, volumes, volumeProtections = [], secrets, configs, services } = stack;
    if (services.length > SERVICES_MAX) {
      return refused(
        `the stack exceeds the limit of ${SERVICES_MAX} services; use "skein stack deploy"`,
      );
    }
    const errors = services.flatMap(relativeBinds).slice(0, PROBLEMS_MAX);
    const warnings = withOwnNames(problemLines(stack.notes));
    if (errors.length > 0) return { errors, warnings };
    const { unsetValues = [], serviceVariables = [], composeOnly, mountOptions = [] } = stack;
    const desired = {
      owner,
      networks,
      volumes,
      volumeProtections,
      ...(stack.stackPolicy && { stackPolicy: stack.stackPolicy }),
      secrets,
      configs,
      services,
      unsetValues,
      serviceVariables,
      ...(composeOnly && { composeOnly }),
      mountOptions,
    };
    return { desired, errors, warnings };
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    return refused(...withOwnNames(error.message.split('\n')));
  }
}

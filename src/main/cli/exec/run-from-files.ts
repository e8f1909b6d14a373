/** `skein run` for a service as the Compose files have it (RUN6). */
import { resolve } from 'node:path';
import type { Cluster, WithUploads } from '../../../shared/client/cluster.ts';
import { apply, requireAccepted } from '../../../shared/client/deploy/apply/apply.ts';
import { planDeploy } from '../../../shared/client/deploy/plan/plan.ts';
import { makeRoom } from '../../../shared/client/deploy/plan/room.ts';
import { limitedTo, withOnly } from '../../../shared/client/deploy/plan/selection.ts';
import { decodeSpec, type DesiredStack, type Plan } from '../../../shared/client/deploy/steps.ts';
import { managerFeatures, requireFeature } from '../../../shared/client/features.ts';
import { claimPreview } from '../../../shared/client/previews.ts';
import { printedLines } from '../../../shared/kit/message-lines.ts';
import { volumeSourcesOf } from '../../../shared/model/data/data-groups.ts';
import { needsOf, withNeeds } from '../../../shared/model/depends-on.ts';
import { featureRefusal } from '../../../shared/model/features.ts';
import { specReferences } from '../../../shared/model/services/spec-references.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { CreateRunRequest } from '../../../shared/wire/gen/runs.ts';
import { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { releaseTerminal } from '../brief-terminal.ts';
import { CommandError } from '../command-error.ts';
import { builtImageOf } from '../images/run-image.ts';
import { withInterruptibleLock } from '../deploy/interruptible-lock.ts';
import { namesText } from '../present/plan.ts';
import { findComposeFiles, mayListStacks, type ProjectFlags } from '../project.ts';
import { refuseUnnamedOverride } from '../project-sources.ts';
import { requireUnchanged } from '../project-variables.ts';
import { desiredStack } from '../stack-files.ts';
import { planStack, preparedStack } from '../deploy/stack-plan.ts';
import { LockedStack, lockOptions } from '../deploy/stack-release.ts';
import { DEFAULT_TIMEOUT } from '../service/flags.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { clusterFiles } from '../up/cluster-files.ts';
import { readRecord } from '../up/state.ts';

export type FileRunFlags = ProjectFlags & {
  readonly build: boolean;
  readonly 'no-deps': boolean;
  readonly isRemote: boolean;
};

type Target = {
  /** In the cluster. */
  readonly name: string;
  /** In the files. */
  readonly key: string;
  /** Undefined for the files' default. */
  readonly stack: string | undefined;
  readonly stored: Service | undefined;
};

type Files = Awaited<ReturnType<typeof desiredStack>>;
type Settings = Partial<Pick<CreateRunRequest, 'spec' | 'image' | 'platforms'>>;

const PLAN_FLAGS = { prune: false, 'resolve-image': undefined, 'dry-run': false } as const;

/** A run has no ports and waits for nothing, so those of a service that is not deployed must not be refused. */
const alone = ({ annotations, ...spec }: ServiceSpec): ServiceSpec => ({
  ...spec,
  annotations: { ...annotations, labels: withNeeds(annotations.labels, []) },
  endpoint: undefined,
});

/** The variables that the service's settings lack on this machine. */
function unsetVariables({ unsetValues = [] }: DesiredStack, spec: ServiceSpec): readonly string[] {
  const objects = new Set([spec.annotations.name, ...specReferences(spec).map(({ name }) => name)]);
  return unsetValues.flatMap(({ object, missing }) => (objects.has(object) ? missing : []));
}

function plannedSpec({ steps }: Plan, name: string): ServiceSpec | undefined {
  const writes = steps.flatMap((step) =>
    (step.op === 'create' || step.op === 'update') && step.kind === 'service' ? step : [],
  );
  const last = writes.findLast((step) => step.name === name);
  return last && decodeSpec(ServiceSpec, last.spec);
}

/** The project's own cluster of `skein up` runs the override file, so a command there gets it too. Returns whether it is that cluster. */
export async function requireChosenFiles(
  flags: ProjectFlags,
  argv: readonly string[],
  socket: string,
): Promise<boolean> {
  const [base, override] = findComposeFiles(flags) ?? [];
  if (flags['compose-file'] !== undefined) return false;
  if (override === undefined && !mayListStacks(flags)) return false;
  const record = await readRecord((await clusterFiles(base, undefined)).stateDir);
  const isLocal = record?.socket === resolve(socket);
  if (!isLocal) refuseUnnamedOverride(flags, ['run'], argv);
  return isLocal;
}

export class FileRun {
  readonly #cluster: Cluster & WithUploads;
  readonly #target: Target;
  readonly #flags: FileRunFlags;
  readonly #terminal: Terminal;

  constructor(
    cluster: Cluster & WithUploads,
    target: Target,
    flags: FileRunFlags,
    terminal: Terminal,
  ) {
    this.#cluster = cluster;
    this.#target = target;
    this.#flags = flags;
    this.#terminal = terminal;
  }

  /** Builds the image, and creates the dependencies, networks, secrets and configs that the cluster lacks. */
  async settings(): Promise<Settings> {
    const { stored } = this.#target;
    if (stored === undefined) {
      await requireFeature(this.#cluster, 'compose-defaults');
      return this.#fromFiles(await this.#read());
    }
    const files = await this.#filesFor(stored);
    if (typeof files !== 'string') return this.#fromFiles(files);
    this.#note(`the command gets the deployed variables and secrets, because ${files}`);
    return builtImageOf(this.#cluster, stored, this.#flags, this.#terminal);
  }

  #note(text: string): void {
    this.#terminal.err(printedLines([`Note: ${text}`]));
  }

  #read(): Promise<Files> {
    const { key, stack } = this.#target;
    const flags = { ...this.#flags, profile: [], targets: [key], strict: false };
    const variables = { cluster: this.#cluster, fetch: 'always' } as const;
    return desiredStack(stack, flags, this.#terminal, variables);
  }

  /** The files, or why they cannot replace the deployed settings. A build needs less of them than a deploy. */
  async #filesFor(stored: Service): Promise<Files | string> {
    const need = { feature: 'compose-defaults', of: 'leader' } as const;
    if (featureRefusal([need], await managerFeatures(this.#cluster)) !== undefined)
      return 'the leader is a Docker Engine';
    if (stackOf(stored) === undefined) return 'the service belongs to no stack';
    let files: Files;
    try {
      files = await this.#read();
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      return `the files cannot be deployed from here: ${error.lines[1] ?? error.message}`;
    }
    const spec = files.services.find(({ annotations }) => annotations.name === this.#target.name);
    const unset = spec === undefined ? [] : [...new Set(unsetVariables(files, spec))];
    return unset.length === 0 ? files : `this machine lacks ${namesText(unset)}`;
  }

  async #fromFiles(files: Files): Promise<Settings> {
    const { name, stored } = this.#target;
    const [cluster, terminal] = [this.#cluster, this.#terminal];
    const written = files.services.find(({ annotations }) => annotations.name === name);
    if (written === undefined) throw new CommandError('the Compose files do not have the service');
    if (files.listedBy === 'pattern') await claimPreview(cluster, files.owner.value);
    if (!this.#flags['no-deps']) await this.#deployDependencies(files, written);
    const sources = volumeSourcesOf(written).map(({ service }) => service);
    const limited = await withOnly(cluster, files, [name, ...sources]);
    const services = limited.services.map((spec) => (stored === undefined ? alone(spec) : spec));
    const own = { ...limited, services };
    const { desired } = await preparedStack(
      cluster,
      own,
      { ...PLAN_FLAGS, ...this.#flags },
      terminal,
    );
    for (const { text } of desired.imageDangers) terminal.err(`Warning: ${text}\n`);
    const plan = await planDeploy(cluster, desired, { mayOmitPaths: true });
    requireAccepted(plan);
    const steps = plan.steps.filter((step) => step.op === 'create' && step.kind !== 'service');
    await makeRoom(cluster, plan);
    await apply(cluster, { refusals: [], changes: [], services: [], steps });
    this.#describe(plan);
    // The second plan has the IDs of the new objects.
    const resolved =
      steps.length === 0 ? plan : await planDeploy(cluster, desired, { mayOmitPaths: true });
    requireAccepted(resolved);
    return { spec: plannedSpec(resolved, name) };
  }

  #describe({ changes }: Plan): void {
    const { name, stored } = this.#target;
    const { details = [] } = changes.find((change) => change.name === name) ?? {};
    const differences = details.filter((text) =>
      /^(?:env|secrets|configs|mounts|sent files)\b/.test(text),
    );
    if (stored === undefined) this.#note(`${name} is not deployed, so it is taken from the files`);
    else if (differences.length > 0)
      this.#note(`the files differ from the deployed service: ${namesText(differences)}`);
  }

  async #deployDependencies(files: Files, spec: ServiceSpec): Promise<void> {
    const cluster = this.#cluster;
    const names = needsOf(spec.annotations.labels).map(({ name }) => name);
    if (names.length === 0) return;
    const { services } = await cluster.control.ListServices({ filters: { names } });
    const missing = names.filter((name) =>
      services.every((each) => each.spec.annotations.name !== name),
    );
    if (missing.length === 0) return;
    this.#note(`deploying ${namesText(missing)} first; --no-deps skips that`);
    const flags = {
      ...PLAN_FLAGS,
      detach: false,
      quiet: true,
      verbose: false,
      timeout: DEFAULT_TIMEOUT,
      omitsAddresses: true,
    };
    const terminal = releaseTerminal(this.#terminal, flags);
    const stack = files.owner.value;
    const options = { ...lockOptions(terminal, flags), stack, action: 'deploy' } as const;
    await withInterruptibleLock(cluster, options, async (lock) => {
      const planned = await planStack(
        cluster,
        await limitedTo(cluster, files, missing),
        { ...PLAN_FLAGS, ...this.#flags, signal: lock.signal },
        terminal,
      );
      await requireUnchanged(cluster, stack, files.fetched);
      const replan = () => planDeploy(cluster, planned.desired);
      await new LockedStack(cluster, lock, flags, terminal).deploy({ ...planned, replan }, false);
    });
  }
}

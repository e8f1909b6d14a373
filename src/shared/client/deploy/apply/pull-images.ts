/** The first phase of a deploy: gets the new images to the nodes before anything is changed (REG10). */
import { pullPolicyOf } from '../../../model/images/pull-policy.ts';
import { parseStoredImage } from '../../../model/images/stored-images.ts';
import { RpcError } from '../../../rpc/errors.ts';
import { containerOf, withPlacement } from '../../../spec/edit.ts';
import type { PullServiceImageResponse } from '../../../wire/gen/registries.ts';
import { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Cluster } from '../../cluster.ts';
import { ClientError } from '../../errors.ts';
import type { StackLock } from './lock.ts';
import { resuming } from './resume.ts';
import { decodeSpec, type Plan } from '../steps.ts';

const SERVICES_AT_ONCE = 8;
/** Images that are present are found sooner. */
const NOTE_AFTER_MS = 2000;
const TIMER_MAX_MS = 2 ** 31 - 1;

export type PullOptions = Pick<StackLock, 'signal' | 'onNote'> & {
  /** 0 for no limit. */
  readonly timeoutMs: number;
  /** Shows a slow pull in place of a note. */
  readonly display?:
    | { readonly status: (text: string) => void; readonly endStatus: () => void }
    | undefined;
};

/** Unless its constraints exclude that node, where the leader then pulls nothing. */
function onNode(spec: ServiceSpec, nodeId: string): ServiceSpec {
  const constraints = [...(spec.task.placement?.constraints ?? []), `node.id==${nodeId}`];
  return withPlacement(spec, { constraints });
}

/** None for a new stack that replaces nothing: nothing runs that a wrong image could disturb, and no node is known yet. */
function changedSpecs({ steps, services, moveIn }: Plan): ServiceSpec[] {
  const writes = steps.flatMap((step) =>
    (step.op === 'create' || step.op === 'update') && step.kind === 'service' ? [step] : [],
  );
  const isNew =
    writes.filter(({ op }) => op === 'create').length === services.length &&
    !steps.some((step) => step.op === 'remove' && step.kind === 'service');
  const specs = writes.map(({ spec }) => decodeSpec(ServiceSpec, spec));
  if (moveIn !== undefined) return specs.map((spec) => onNode(spec, moveIn.nodeId));
  return isNew ? [] : specs;
}

/** A stored image's reference is a loopback address, which would only confuse. */
function imageText(spec: ServiceSpec): string {
  const { image } = containerOf(spec);
  const name =
    parseStoredImage(image) === undefined
      ? `image ${image.replace(/(:[^/@]+)@.*/, '$1')}`
      : 'the image';
  return `${name} of service ${spec.annotations.name}`;
}

function failureText(spec: ServiceSpec, { failures }: PullServiceImageResponse): string {
  const [{ node, error } = { node: '', error: '' }, ...more] = failures;
  const others = more.length === 0 ? '' : ` and ${more.length} more`;
  return `cannot pull ${imageText(spec)} on node ${node}${others}: ${error}`;
}

async function pullOne(cluster: Cluster, spec: ServiceSpec, options: PullOptions): Promise<void> {
  const { signal, onNote } = options;
  const call = () => cluster.registries.PullServiceImage({ spec }, { signal });
  let response: PullServiceImageResponse;
  try {
    response = await resuming(cluster, call, options);
  } catch (error) {
    // The leader is older or busy, or refuses a spec that it will also refuse to store. The update pulls by itself.
    if (error instanceof RpcError && !signal.aborted) return;
    throw error;
  }
  if (response.isMissing) {
    const fix =
      pullPolicyOf(spec.annotations.labels) === 'never'
        ? 'load the image on the nodes, or set "pull_policy: missing"'
        : 'check the name and the tag, and for a private registry run "skein registry login"';
    throw new ClientError('refused', [failureText(spec, response), `nothing was changed; ${fix}`]);
  }
  if (response.failures.length > 0) onNote?.(`Warning: ${failureText(spec, response)}`);
}

/** @throws ClientError `refused` if no node can get an image, or not in time */
export async function pullImages(
  cluster: Cluster,
  plan: Plan,
  options: PullOptions,
): Promise<void> {
  const queue = changedSpecs(plan);
  if (queue.length === 0) return;
  const done = new AbortController();
  const timeout =
    options.timeoutMs > 0
      ? [AbortSignal.timeout(Math.ceil(Math.min(options.timeoutMs, TIMER_MAX_MS)))]
      : [];
  const signal = AbortSignal.any([options.signal, done.signal, ...timeout]);
  const open = new Set<ServiceSpec>();
  const openText = (): string => Array.from(open, imageText).join(', ');
  const work = async (): Promise<void> => {
    for (let spec = queue.shift(); spec !== undefined; spec = queue.shift()) {
      open.add(spec);
      await pullOne(cluster, spec, { ...options, signal });
      open.delete(spec);
    }
  };
  const note = cluster.clock.sleep(NOTE_AFTER_MS, signal).then(
    () => {
      const text = `Pulling ${openText()}`;
      return options.display === undefined ? options.onNote?.(text) : options.display.status(text);
    },
    // The pulls have ended first.
    () => undefined,
  );
  try {
    await Promise.all(Array.from({ length: SERVICES_AT_ONCE }, work));
  } catch (error) {
    options.signal.throwIfAborted();
    if (!signal.aborted) throw error;
    throw new ClientError('refused', [
      `cannot pull ${openText()}: the timeout has passed`,
      'nothing was changed; deploy again with a longer --timeout',
    ]);
  } finally {
    done.abort();
    await note;
    options.display?.endStatus();
  }
}

/** The data of containers that are not tasks, such as those of Docker Compose (FOR1 to FOR6). */
import { shellQuote } from '../kit/shell-quote.ts';
import { stackOf } from './labels.ts';
import type { Annotations } from '../wire/gen/types.ts';
import type { ForeignContainer, ForeignMount } from '../wire/gen/volumes.ts';
import { type DataUse, dataText, isWithin } from '../model/data/data.ts';
import { BIND_LABEL } from '../model/data/node-data.ts';
import { CAUSE_WORDS } from '../model/tasks/task-cause.ts';

/** Containers that one node reports. Those that run come first. */
export const REPORTED_CONTAINERS_MAX = 200;

/** The host's own directories, which many containers mount without keeping their data there. */
const OF_HOST =
  /^\/(?:etc|tmp|usr|var(?:\/(?:lib|log|tmp))?|var\/lib\/docker(?:\/\w+)?|(?:usr\/)?(?:s?bin|lib)(?:\/.*)?)?$/;

/** A file manager or backup tool mounts these as a whole. */
const OF_MANY = /^\/(?:home(?:\/[^/]+)?|media|mnt|opt|root|srv)$/;

export const isOfHost = (path: string): boolean => OF_HOST.test(path) || OF_MANY.test(path);

/** Log shippers and rotators share its subdirectories with the programs that write there. */
const LOGS = '/var/log';

export const mayHoldData = (key: string): boolean => !OF_HOST.test(key) && !isWithin(key, LOGS);

const contains = (outer: string, inner: string): boolean =>
  isWithin(inner, outer) && mayHoldData(outer) && (inner === outer || !OF_MANY.test(outer));

/** Whether the container belongs to the Compose project that has the name of the service's stack. */
export const isOfSameProject = ({ project }: ForeignContainer, annotations: Annotations): boolean =>
  project !== '' && project === stackOf({ spec: { annotations } })?.toLowerCase();

/** Whether the container and a task of this service, on one host, could write to the same files. */
export function sharesWrites(
  container: ForeignContainer,
  use: DataUse,
  service: Annotations,
): boolean {
  const isMeant =
    use.key.startsWith('/') &&
    service.labels[BIND_LABEL] === 'unpinned' &&
    !isOfSameProject(container, service);
  if (!use.writes || use.scope === 'task' || isMeant) return false;
  return container.mounts.some(
    ({ key, volume }) =>
      contains(key, use.key) ||
      contains(use.key, key) ||
      (volume !== '' && volume === use.mount?.source),
  );
}

/** Whether a service gets the mount's data, or a part or parent of it in which the files keep their paths. */
export const hasDataOf = ({ key, volume, target }: ForeignMount, use: DataUse): boolean =>
  key === use.key ||
  (volume !== '' && volume === use.mount?.source) ||
  (isWithin(use.target, target) && use.key === key + use.target.slice(target.length)) ||
  (isWithin(target, use.target) && key === use.key + target.slice(use.target.length));

export const stopCommand = ({ name }: ForeignContainer): string =>
  `docker stop ${shellQuote(name)}`;

export const foreignWriterText = (
  container: ForeignContainer,
  use: DataUse,
  hostname: string,
): string =>
  `container ${container.name} on node ${hostname} is writing to ${dataText(use)}, and two writers can ` +
  `corrupt the data. Stop it on that node: ${stopCommand(container)}`;

/** The beginning of the error of a task that waits because of this container. */
export const waitWordsFor = ({ project }: ForeignContainer): string =>
  project === '' ? CAUSE_WORDS.otherWriter : CAUSE_WORDS.compose;

/** The error of a task that waits for the container to stop. */
export const foreignWaitText = (...about: Parameters<typeof foreignWriterText>): string =>
  waitWordsFor(about[0]) + foreignWriterText(...about);

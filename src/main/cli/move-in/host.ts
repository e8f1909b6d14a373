/** The commands that change a Compose project's host. Each names containers by ID, and none deletes original data. */
import type { Copy } from '../../../shared/client/deploy/move-in/plan.ts';
import { shellQuote } from '../../../shared/kit/shell-quote.ts';
import {
  COMPOSE_LABELS,
  startedMsOf,
  unfinishedMarkerOf,
} from '../../../shared/model/data/compose-copies.ts';
import { STATE_DIRECTORY } from '../../../shared/model/data/sent-archives.ts';
import { LABELS } from '../../../shared/model/labels/table.ts';
import { TASK_ID_LABEL } from '../../../shared/model/names.ts';
import { DOCKER_LABEL } from '../../../shared/stack/labels.ts';
import { valuesOf } from '../setup/facts.ts';
import type { Shell } from './shell.ts';

export type HostContainer = {
  readonly id: string;
  readonly isRunning: boolean;
  readonly startedMs: number;
  /** As `docker update --restart` takes it. */
  readonly restart: string;
  /** These two have the keys of the Compose file. */
  readonly service: string;
  readonly needs: readonly string[];
};

/** The manifest of sent files that each copy begins with, by its volume. */
export type Manifests = Map<string, string>;

export type Host = {
  /** The project's, without those of `docker compose run`. */
  readonly containers: () => Promise<readonly HostContainer[]>;
  /** Of the stopped containers of all projects, with those of `docker compose run`. The leader counts each that has the data (MOVE8). */
  readonly lastStartMs: () => Promise<number>;
  /** Turns off their restart policies, and then stops one group after the other. */
  readonly stop: (groups: readonly (readonly string[])[]) => Promise<void>;
  /** Leaves the volume marked as unfinished. It replaces only a volume with that mark. */
  readonly copy: (copy: Copy, startedMs: number) => Promise<void>;
  /** Removes the networks, and the marks of the volumes. */
  readonly finish: (volumes: readonly string[], networkIds: readonly string[]) => Promise<void>;
  /** Removes these volumes: the `made` ones, and the others if they are marked as unfinished. */
  readonly discard: (volumes: readonly string[], made: readonly string[]) => Promise<void>;
  /** Gives the containers their earlier state, in this order. */
  readonly restore: (containers: readonly HostContainer[]) => Promise<void>;
};

export const words = (all: readonly string[]): string => all.map(shellQuote).join(' ');

/** Prints the path of a copy's source. */
export function sourceScript({ directory, containerId, target }: Copy): string {
  if (directory !== '') return `printf %s ${shellQuote(directory)}`;
  const format = `{{range .Mounts}}{{if eq .Destination ${JSON.stringify(target)}}}{{.Source}}{{end}}{{end}}`;
  return `docker container inspect ${words(['--format', format, '--', containerId])}`;
}

/** Without "with", a missing label may be printed as "<no value>". */
const label = (key: string): string => `{{with index .Config.Labels "${key}"}}{{.}}{{end}}`;

const STATE_FORMAT = [
  'container={{.Id}} {{.State.Running}} {{.State.StartedAt}}',
  '{{.HostConfig.RestartPolicy.Name}} {{.HostConfig.RestartPolicy.MaximumRetryCount}}',
  ...[TASK_ID_LABEL, COMPOSE_LABELS.oneOff, COMPOSE_LABELS.service, COMPOSE_LABELS.dependsOn].map(
    label,
  ),
].join(' ');

function containerIn(line: string): readonly HostContainer[] {
  const [id = '', running, startedAt = '', policy, retries, ...labels] = line.split(' ');
  const [taskId, oneOff, service = '', needs = ''] = labels;
  // The stack's own containers have the project's label too.
  if (taskId !== '' || oneOff === 'True') return [];
  return [
    {
      id,
      isRunning: running === 'true',
      startedMs: startedMsOf(startedAt),
      restart: policy === 'on-failure' ? `${policy}:${retries}` : policy || 'no',
      service,
      needs: needs.split(',').map((each) => each.replace(/:.*/, '')),
    },
  ];
}

const exists = (volume: string): string =>
  `docker volume inspect -- ${shellQuote(volume)} >/dev/null 2>&1`;

/** For each path: its content as a manifest names it, or an empty text if it is missing. */
export async function contentsAt(shell: Shell, paths: readonly string[]): Promise<string[]> {
  const loop = `for path; do
  if [ -L "$path" ]; then printf 'link-%.32s\\n' "$(readlink -n -- "$path" | sha256sum)"
  elif [ -f "$path" ]; then printf 'file-%.32s\\n' "$(sha256sum <"$path")"
  elif [ -d "$path" ]; then echo directory; else echo; fi
done`;
  const script = `xargs -0 sh -ec ${shellQuote(loop)} sh`;
  return (await shell("compare Docker Compose's files", script, paths.join('\0'))).split('\n');
}

function copyScript(stack: string, copy: Copy, startedMs: number): string {
  const [volume, marker] = [copy.volume, unfinishedMarkerOf(copy.volume)];
  const started = `--label=${LABELS.fromCompose.key}=${Math.max(1, startedMs)}`;
  // The input is a manifest. A node looks for it beside the data, where no container sees it (SENT10).
  const state = `"$to/../${STATE_DIRECTORY}"`;
  return `from=$(${sourceScript(copy)})
[ -d "$from" ] || { echo "the source is no directory" >&2; exit 1; }
if ${exists(volume)}; then
  ${exists(marker)} || { echo "the volume exists already" >&2; exit 1; }
  docker volume rm -- ${shellQuote(volume)}
fi
docker volume create -- ${shellQuote(marker)}
docker volume create ${words([`--label=${DOCKER_LABEL}=${stack}`, started, '--', volume])}
to=$(docker volume inspect --format '{{.Mountpoint}}' -- ${shellQuote(volume)})
cp -a -- "$from/." "$to"
manifest=$(cat)
[ -z "$manifest" ] || { mkdir -m 700 ${state}; printf %s "$manifest" >${state}/manifest; }
sync -f "$to"`;
}

const docker = (command: string, names: readonly string[]): readonly string[] =>
  names.length === 0 ? [] : [`docker ${command} -- ${words(names)}`];

/** @param root Docker's data directory */
export function hostAt(shell: Shell, stack: string, root: string, manifests?: Manifests): Host {
  // The script of a client that was killed keeps running, so the next one waits for it. Its output has no reader.
  const change = async (action: string, lines: readonly string[], volume = ''): Promise<void> => {
    const lock = `exec 9<${shellQuote(root)} >/dev/null; flock 9`;
    if (lines.length > 0) await shell(action, [lock, ...lines].join('\n'), manifests?.get(volume));
  };
  return {
    async containers() {
      const filter = `label=${COMPOSE_LABELS.project}=${stack}`;
      const script = `ids=$(docker ps --all --quiet --filter ${shellQuote(filter)})
[ -z "$ids" ] || docker container inspect --format ${shellQuote(STATE_FORMAT)} $ids`;
      const output = await shell("list Docker Compose's containers", script);
      return valuesOf(output, 'container').flatMap(containerIn);
    },
    async lastStartMs() {
      // A container that disappears meanwhile is no failure.
      const script = `ids=$(docker ps --all --quiet --filter label=${COMPOSE_LABELS.project})
docker container inspect --format '{{if not .State.Running}}start={{.State.StartedAt}}{{end}}' $ids 2>/dev/null || true`;
      const output = await shell("list Docker Compose's containers", script);
      return Math.max(0, ...valuesOf(output, 'start').map(startedMsOf));
    },
    stop: (groups) =>
      change("stop Docker Compose's containers", [
        ...docker('update --restart=no', groups.flat()),
        ...groups.flatMap((ids) => docker('stop', ids)),
      ]),
    copy: (copy, ms) =>
      change(`copy the data of volume ${copy.volume}`, [copyScript(stack, copy, ms)], copy.volume),
    finish: (volumes, networkIds) =>
      change('finish the move from Docker Compose', [
        ...docker('network rm', networkIds),
        ...docker('volume rm', volumes.map(unfinishedMarkerOf)),
      ]),
    discard: (volumes, made) =>
      change(
        'remove the copies',
        volumes.map((volume) => {
          const names = [volume, unfinishedMarkerOf(volume)];
          const removals = names.flatMap((name) => docker('volume rm --force', [name]));
          const isOurs = made.includes(volume) ? 'true' : exists(unfinishedMarkerOf(volume));
          return `if ${isOurs}; then ${removals.join('; ')}; fi`;
        }),
      ),
    restore: (containers) =>
      change(
        "start Docker Compose's containers again",
        containers.flatMap(({ id, restart, isRunning }) => [
          ...docker(`update ${shellQuote(`--restart=${restart}`)}`, [id]),
          ...docker('start', isRunning ? [id] : []),
        ]),
      ),
  };
}

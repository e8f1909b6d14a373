/** Reads what only a shell on a Compose project's host can find out about a move. It changes nothing. */
import type { MoveIn } from '../../../shared/client/deploy/move-in/plan.ts';
import { shellQuote } from '../../../shared/kit/shell-quote.ts';
import type { ComposePort } from '../../../shared/wire/gen/volumes.ts';
import { valuesOf } from '../setup/facts.ts';
import { sourceScript, words } from './host.ts';
import type { Shell } from './shell.ts';

export type Listener = ComposePort & {
  readonly program: string;
  /** Its cgroups, which have the ID of its container, and its command line. */
  readonly process: string;
};

type Variables = ReadonlyMap<string, string>;

export type Survey = {
  /** Docker's data directory. */
  readonly root: string;
  /** With the space of the unfinished copies that the move replaces. */
  readonly freeBytes: number;
  /** For each copy; undefined if its source is no directory. */
  readonly sizes: readonly (number | undefined)[];
  readonly listeners: readonly Listener[];
  /** The names of the running containers on the networks that the move removes. */
  readonly attached: readonly string[];
  /** Of all running containers: the container's name, and a path or a volume's name. */
  readonly mounts: readonly (readonly string[])[];
  /** For each replaced container: all its variables, and those of its image. */
  readonly variables: readonly { readonly own: Variables; readonly ofImage: Variables }[];
};

const ATTACHED_FORMAT = '{{range .Containers}}attached={{.Name}}\n{{end}}';
const MOUNTS_FORMAT = '{{range .Mounts}}mount={{$.Name}} {{or .Name .Source .Type}}\n{{end}}';

function scriptOf({ copies, networks, replaced }: MoveIn): string {
  // A file that disappears while du runs is no failure.
  const sizes = copies.map(
    (copy) => `from=$(${sourceScript(copy)})
if [ -d "$from" ]; then echo "size=$(du -sk -- "$from/." 2>/dev/null | tail -n 1 | cut -f 1)"; else echo size=; fi
echo "free=$(du -sk -- "$root/volumes/"${shellQuote(copy.volume)} 2>/dev/null | cut -f 1)"`,
  );
  const attached = networks.map(
    ({ id }) => `docker network inspect ${words(['--format', ATTACHED_FORMAT, '--', id])}`,
  );
  const variables = replaced.map(
    ({ id }) => `docker container inspect --format 'env={{json .Config.Env}}' -- ${shellQuote(id)}
image=$(docker container inspect --format '{{.Image}}' -- ${shellQuote(id)})
echo "image-env=$(docker image inspect --format '{{json .Config.Env}}' "$image" 2>/dev/null | base64 | tr -d '\\n')"`,
  );
  // Nor is a container that disappears, or the lack of any.
  return `root=$(docker info --format '{{.DockerRootDir}}')
printf 'root=%s\\n' "$root"
echo "free=$(df -Pk -- "$root/volumes" | awk 'NR == 2 { print $4 }')"
sockets=$(ss -Hlntup)
printf '%s\\n' "$sockets" | sed 's/^/socket=/'
for pid in $(printf %s "$sockets" | grep -o 'pid=[0-9]*' | cut -d = -f 2 | sort -u); do
  printf 'process=%s %s\\n' "$pid" "$(cat "/proc/$pid/cgroup" "/proc/$pid/cmdline" 2>/dev/null | tr '\\n\\0' '  ' | cut -c 1-1000)"
done
docker container inspect --format ${shellQuote(MOUNTS_FORMAT)} $(docker ps --quiet) 2>/dev/null || true
${[...sizes, ...attached, ...variables].join('\n')}`;
}

function listenersIn(output: string): readonly Listener[] {
  const processes = valuesOf(output, 'process');
  return valuesOf(output, 'socket').flatMap((line) => {
    const [protocol = '', , , , local = ''] = line.split(/\s+/);
    const [, address, port] = /^[[*]?(.*?)\]?(?:%[^:]*)?:(\d+)$/.exec(local) ?? [];
    if (address === undefined) return [];
    const [, program = '', pid] = /\(\("([^"]*)",pid=(\d+)/.exec(line) ?? [];
    const process = processes.find((each) => each.startsWith(`${pid} `)) ?? '';
    return { address, port: Number(port), protocol, program, process };
  });
}

export const variablesIn = (entries: readonly string[]): Variables =>
  new Map(
    entries.map((entry) => {
      const [name = '', ...value] = entry.split('=');
      return [name, value.join('=')];
    }),
  );

function variablesOfJson(json = ''): Variables {
  const entries: unknown = JSON.parse(json.trim() || 'null');
  return variablesIn(Array.isArray(entries) ? entries.map(String) : []);
}

export async function surveyHost(shell: Shell, plan: MoveIn): Promise<Survey> {
  const output = await shell("examine Docker Compose's project", scriptOf(plan));
  const ofImages = valuesOf(output, 'image-env').map((each) => Buffer.from(each, 'base64'));
  return {
    root: valuesOf(output, 'root')[0] ?? '',
    freeBytes: valuesOf(output, 'free').reduce((sum, each) => sum + Number(each) * 1024, 0),
    sizes: valuesOf(output, 'size').map((each) => (each === '' ? undefined : Number(each) * 1024)),
    listeners: listenersIn(output),
    attached: valuesOf(output, 'attached'),
    mounts: valuesOf(output, 'mount').map((line) => /^\/(\S+) (.*)/.exec(line)?.slice(1) ?? []),
    variables: valuesOf(output, 'env').map((json, at) => ({
      own: variablesOfJson(json),
      ofImage: variablesOfJson(ofImages[at]?.toString()),
    })),
  };
}

/** A `docker` command that builds prepared images and records its arguments. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { archiveOf, configOf, digestOf } from './archives.ts';

const SCRIPT = `#!/bin/sh
cd "$(dirname "$0")"
[ "$*" != 'build --help' ] || exec cat help
case $2 in --iidfile=*) idfile=\${2#*=}; shift 2; set -- build "$@";; esac
echo "$*" >> calls
file() { echo "tag-$1" | tr /: __; }
arch=amd64
for last; do
  case $last in --tag=*) tag=\${last#*=};; --platform=*) arch=\${last##*/};; esac
done
case $1 in
  version) case $2 in *json*) echo '{}';; *) echo linux/amd64;; esac;;
  build)
    echo "input: $(cat) $SKEIN_BUILD_SECRET_0" >> calls
    env | sed 's/^/env: /' >> calls
    [ -f "next-$arch" ] || { cat failure >&2; exit 1; }
    cat progress
    echo "with: $BUILDX_BUILDER" >> calls
    if [ -z "$idfile" ]; then cp "next-$arch" "$(file "\${2#*=}")"
    elif [ -f reported-id ]; then cp reported-id "$idfile"
    else cut -d'"' -f4 "next-$arch" > "$idfile"; fi
    if [ -f drops-untagged ]; then
      old=$(cut -d'"' -f4 "$(file "$tag")" 2>/dev/null) && rm -f "$(file "$old")"
      cp "next-$arch" "$(file "$(cat "$idfile")")"
    fi
    [ -f keeps-tag ] || cp "next-$arch" "$(file "$tag")";;
  context) echo desktop;;
  tag) cp "$(file "$3")" "$(file "$4")";;
  image) cat "$(file "$last")" 2>/dev/null || { echo "Error: No such image: $last" >&2; exit 1; };;
  images) cat listed;;
  save) cat "$(file "$last").tar";;
esac
`;

export const REGISTRY_DIGEST = digestOf(Buffer.from('in the registry'));

export class FakeDocker implements Disposable {
  readonly #directory: string;
  readonly #path = process.env['PATH'];

  /** Puts itself first on this process's `PATH`. */
  constructor(parent: string) {
    this.#directory = join(parent, 'docker');
    mkdirSync(this.#directory);
    writeFileSync(join(this.#directory, 'docker'), SCRIPT, { mode: 0o755 });
    for (const name of ['calls', 'listed', 'help', 'progress']) this.write(name, '');
    this.write('failure', 'the build broke\n');
    process.env['PATH'] = `${this.#directory}:${this.#path}`;
  }

  [Symbol.dispose](): void {
    process.env['PATH'] = this.#path;
  }

  write(name: string, content: string | Buffer): void {
    writeFileSync(join(this.#directory, name), content);
  }

  /** Sets the result of the next builds. With containerd's store, an image's ID is not its config's digest. */
  async prepare(
    layers: readonly Buffer[],
    architecture = 'amd64',
    store: 'classic' | 'containerd' = 'classic',
    config = configOf(layers, architecture),
  ): Promise<void> {
    const id = digestOf(store === 'classic' ? config : Buffer.from(`index of ${digestOf(config)}`));
    const inspected = JSON.stringify({
      Id: id,
      Os: 'linux',
      Architecture: architecture,
      RootFS: { Layers: layers.map(digestOf) },
      RepoDigests: [`other.test/web@${id}`, `registry.test/web@${REGISTRY_DIGEST}`],
    });
    const file = `tag-${id.replace(':', '_')}`;
    for (const name of [`next-${architecture}`, file]) this.write(name, inspected);
    this.write(`${file}.tar`, await archiveOf(store, layers, config));
  }

  /** The matching calls since the last time. */
  takeCalls(pattern: RegExp): readonly string[] {
    const calls = readFileSync(join(this.#directory, 'calls'), 'utf8').split('\n');
    this.write('calls', '');
    return calls.filter((call) => pattern.test(call));
  }
}

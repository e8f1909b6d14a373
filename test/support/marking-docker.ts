/**
 * Stand-ins for `docker`, a registry and the cluster's image store. An image has no layers, and its config lists the
 * marks in its build arguments and in the files that `COPY . .` would get.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { digestOf } from '../../src/main/cli/images/testing/archives.ts';
import { implement } from '../../src/main/cluster/rpc/service.ts';
import type { Store } from '../../src/main/cluster/store/transaction.ts';
import { realEnv } from '../../src/main/env.ts';
import { IMAGES } from '../../src/main/workloads/images/stored.ts';
import { storedImageReference } from '../../src/shared/model/images/stored-images.ts';
import { Code, RpcError } from '../../src/shared/rpc/errors.ts';
import { ImageRecord, StoredImage } from '../../src/shared/wire/gen/images.ts';

/** `$ENGINE` is the directory of one machine's tags. */
const SCRIPT = String.raw`#!/bin/sh -e
root=$(dirname "$0")
tag() { echo "$ENGINE/$(echo "$1" | tr /: __)"; }
id() { case $1 in sha256:*) echo "$1";; *) cat "$(tag "$1")";; esac; }
for last; do :; done
case $1 in
  version) case $2 in *json*) echo '{}';; *) echo linux/amd64;; esac;;
  context) echo default;;
  build)
    [ "$2" != --help ] || exit 0
    sed 's|^|./|' "$last/.dockerignore" >"$root/ignored"
    marks=$({ echo "$MARK"; tar -C "$last" --exclude=.git --anchored --exclude-from="$root/ignored" -c .; } |
      grep -ao 'marked-[a-z]*-[a-z]*' | sort -u | xargs)
    config='{"os":"linux","architecture":"amd64","rootfs":{"diff_ids":[]},"marks":"'$marks'"}'
    id=sha256:$(printf %s "$config" | sha256sum | cut -c-64)
    printf %s "$config" >"$root/images/$id"
    for word; do
      case $word in
        --tag=*) echo "$id" >"$(tag "$(echo "$word" | cut -d= -f2)")";;
        --iidfile=*) echo "$id" >"$(echo "$word" | cut -d= -f2)";;
      esac
    done;;
  tag) id "$3" >"$(tag "$4")";;
  push) id "$last" >"$(ENGINE=$root/registry tag "$last")";;
  image)
    id=$(id "$last" 2>/dev/null) || { echo "No such image: $last" >&2; exit 1; }
    echo '{"Id":"'$id'","Os":"linux","Architecture":"amd64","RepoDigests":["'$(echo "$last" | cut -d: -f1)@$id'"]}';;
  save)
    echo '[{"Config":"'$last'","Layers":[]}]' >"$root/images/manifest.json"
    tar -C "$root/images" -c "$last" manifest.json;;
  *) echo "unexpected: docker $*" >&2; exit 1;;
esac
`;

export class MarkingDocker {
  /** The directory that has the command. */
  readonly path: string;
  /** Gets the records of the images, which a rollback needs. */
  store: Store | undefined;

  readonly services = [
    implement('ImageBlobs', { ListMissing: () => ({ digests: [] }) }),
    implement('Images', {
      ListImages: () => ({ images: [], warnings: [] }),
      Commit: async ({ name, tag, configs }) => {
        const digest = digestOf(Buffer.concat(configs));
        await this.store?.update((tx) =>
          IMAGES.create(tx, realEnv.newId(), ImageRecord.create({ name, digest })),
        );
        const reference = storedImageReference({ name, tag, digest });
        return { image: StoredImage.create({ reference }) };
      },
    }),
    implement('Registries', {
      ListRegistryLogins: () => ({ logins: [] }),
      ResolveImage: ({ image }) => {
        const digest = this.#pushed(image);
        if (digest === undefined) throw new RpcError(Code.NOT_FOUND, 'manifest unknown');
        return { digest, platforms: [] };
      },
    }),
  ];

  constructor(parent: string) {
    this.path = join(parent, 'docker');
    for (const name of ['images', 'registry'])
      mkdirSync(join(this.path, name), { recursive: true });
    writeFileSync(join(this.path, 'docker'), SCRIPT, { mode: 0o755 });
  }

  #pushed(image: string): string | undefined {
    const path = join(this.path, 'registry', image.replaceAll(/[/:]/g, '_'));
    return existsSync(path) ? readFileSync(path, 'utf8').trim() : undefined;
  }

  /** The config of the image that a node would get now. Empty if it would get none. */
  contentOf(image: string): string {
    const digest = image.split('@')[1] ?? this.#pushed(image);
    return digest === undefined ? '' : readFileSync(join(this.path, 'images', digest), 'utf8');
  }
}

/** A service's mounts, short and long, as keys of the cluster file. */
import { isTmpfsOption } from '../../model/data/mount-labels.ts';
import type { Entry, Problem, Tree } from '../source/tree.ts';
import { octal } from './file-mode.ts';
import { entriesAt, entriesOf, problemAt, textOf, textsAt, withEntries } from './trees.ts';

type Around = {
  /** What is left out is told here. */
  readonly diagnostics: Problem[];
  /** What a declared volume brings to each of its mounts. */
  readonly volume: (key: string) => readonly (readonly [string, Entry])[];
};

const PROPAGATION = /^r?(?:private|shared|slave)$/;
/** They ask for nothing that a mount on Linux does not do by itself, or mount-options.ts reads them. */
const IDLE = /^(?:cached|delegated|consistent|copy|z|Z)$/;

/** Keys below `bind`, `volume` and `tmpfs`, as the cluster file has them beside the others. */
const INNER: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  bind: {
    propagation: 'propagation',
    create_host_path: 'create_host_path',
    recursive: 'recursive',
  },
  volume: { nocopy: 'nocopy', subpath: 'subpath' },
  tmpfs: { size: 'size', mode: 'mode' },
  image: {},
};

/** What to write for others. */
const INSTEAD: Readonly<Record<string, string>> = {
  bind: 'a bind mount supports propagation, create_host_path, recursive and selinux',
  volume: 'set it under the top-level volumes',
  tmpfs: "a tmpfs supports only size and mode here; the service's tmpfs key takes more",
  image: 'image mounts are not supported',
};

export function mountOf(item: Tree, around: Around): Tree {
  const long = item.kind === 'text' ? fromShort(item.text, item, around) : fromLong(item, around);
  const source = textOf(long, 'source');
  const type = textOf(long, 'type') ?? 'volume';
  return source === undefined || type !== 'volume'
    ? long
    : withEntries(long, around.volume(source));
}

/** `SOURCE:TARGET:OPTIONS`. */
function fromShort(text: string, item: Tree, { diagnostics }: Around): Tree {
  const { place } = item;
  const parts = text.split(':');
  if (parts.length > 3) return item;
  const [source, target = '', options = ''] = parts.length === 1 ? [undefined, text] : parts;
  const keys: Record<string, string> = { target };
  if (source !== undefined) keys['source'] = source;
  keys['type'] = /^[./~]/.test(source ?? '') ? 'bind' : 'volume';
  for (const option of options.split(',').filter((each) => each !== '')) {
    if (option === 'ro') keys['read_only'] = 'true';
    else if (option === 'rw') delete keys['read_only'];
    else if (option === 'nocopy') keys['nocopy'] = 'true';
    else if (PROPAGATION.test(option)) keys['propagation'] = option;
    else if (IDLE.test(option)) continue;
    else if (!/^[a-z]+$/i.test(option)) return item;
    else diagnostics.push(problemAt(place, `":${option}" is ignored; did you mean ro, rw or z?`));
  }
  return textsAt(place, keys);
}

function fromLong(item: Tree, { diagnostics }: Around): Tree {
  if (item.kind !== 'entries') return item;
  const parts: [string, Entry][] = [];
  for (const [key, entry] of item.entries) {
    const inner = Object.hasOwn(INNER, key) ? INNER[key] : undefined;
    if (key === 'consistency') continue;
    if (inner === undefined || entry.value.kind === 'text' || entry.value.kind === 'list') {
      parts.push([key, entry]);
      continue;
    }
    for (const [name, value] of entriesOf(entry.value)) {
      const meant = Object.hasOwn(inner, name) ? inner[name] : undefined;
      if (meant === 'mode') parts.push([meant, { ...value, value: octal(value.value) }]);
      else if (meant !== undefined) parts.push([meant, value]);
      else if (key !== 'bind' || name !== 'selinux') {
        const text = `"${key}.${name}" is ignored; ${INSTEAD[key] ?? ''}`;
        diagnostics.push(problemAt(value.place, text));
      }
    }
  }
  return entriesAt(item.place, parts);
}

/** `/run:size=64m,mode=1777`. mount-options.ts reads the other options. */
export function tmpfsOf(item: Tree, diagnostics: Problem[]): Tree {
  if (item.kind !== 'text') return item;
  const { place } = item;
  const [target = '', options = ''] = item.text.split(':');
  const keys: Record<string, string> = { type: 'tmpfs', target };
  for (const option of options.split(',')) {
    const [key = '', value = ''] = option.split('=');
    if ((key === 'size' && !value.endsWith('%')) || key === 'mode') keys[key] = value;
    else if (option === 'ro') keys['read_only'] = 'true';
    else if (option !== '' && !isTmpfsOption(option)) {
      diagnostics.push(
        problemAt(place, `"${option}" is ignored; it is not a supported tmpfs option`),
      );
    }
  }
  return textsAt(place, keys);
}

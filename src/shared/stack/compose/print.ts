/** A Compose file's tree as YAML that Skein, Docker and other readers of YAML take for the same. */
import { Scalar, type ScalarTag, stringify } from 'yaml';
import type { Tree } from '../source/tree.ts';

/** Keys whose values are numbers or flags: these stand without quotes, as Docker wants them. */
const TYPED = new Set(
  (
    'attachable count create_host_path disable external init internal max_attempts max_concurrent ' +
    'max_failure_ratio max_replicas_per_node mode nocopy oom_score_adj parallelism pids priority privileged ' +
    'proxy_protocol published read_only replicas required restart retries scale size soft hard stdin_open target tty ' +
    'value workers'
  ).split(' '),
);
/** Below them the file's own names stand, with a text each. */
const FREE = new Set(
  'environment labels sysctls driver_opts options extra_hosts annotations args'.split(' '),
);

/** A text that stands as it is. */
class Plain {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

const PLAIN: ScalarTag = {
  tag: '!plain',
  default: true,
  identify: (value) => value instanceof Plain,
  resolve: (text) => text,
  stringify: ({ value }) => (value instanceof Plain ? value.text : String(value)),
};

const isTyped = (text: string): boolean =>
  /^(?:[-+]?\d+(?:\.\d+)?|0o[0-7]+|true|false)$/.test(text);

/**
 * Whether a text of several lines is printed in quotes: the library's block form loses a line that is only
 * spaces, and indenting very short lines would multiply the size of the output.
 */
function needsQuotes(text: string, depth: number): boolean {
  const breaks = text.length - text.replaceAll('\n', '').length;
  return breaks > 0 && (/^\s/.test(text) || breaks * depth > text.length + 100);
}

function valueOf(tree: Tree, key: string, above: string, depth: number): unknown {
  if (tree.kind === 'list') return tree.items.map((item) => valueOf(item, '', key, depth + 1));
  if (tree.kind === 'entries') {
    return new Map(
      [...tree.entries].map(([name, { value }]) => [name, valueOf(value, name, key, depth + 1)]),
    );
  }
  if (tree.kind !== 'text') return null;
  if (needsQuotes(tree.text, depth))
    return Object.assign(new Scalar(tree.text), { type: Scalar.QUOTE_DOUBLE });
  const isMeant = above === 'ulimits' || (TYPED.has(key) && !FREE.has(above));
  return isMeant && isTyped(tree.text) ? new Plain(tree.text) : tree.text;
}

/** Texts that some reader would take for a number, a date or a flag are in quotes. */
export const yamlOf = (tree: Tree): string =>
  stringify(valueOf(tree, '', '', 0), {
    customTags: [PLAIN],
    compat: 'yaml-1.1',
    lineWidth: 0,
    doubleQuotedAsJSON: true,
    nullStr: '',
    aliasDuplicateObjects: false,
  });

/** The Compose files of a project that grows with each YAML block of the guides. */
import assert from 'node:assert/strict';
import { isMap, parseDocument, type YAMLMap } from 'yaml';

/** Edits as a reader would: new keys are added, and lists and values are replaced. */
function edit(file: YAMLMap, fragment: YAMLMap): void {
  for (const { key, value } of fragment.items) {
    const old = file.get(key, true);
    if (isMap(old) && isMap(value)) edit(old, value);
    else file.set(key, value);
  }
}

export class ComposeFiles {
  readonly texts = new Map<string, string>();

  /**
   * A block that begins with `# NAME` is that whole file, and must keep all that the file had. Any other block
   * edits compose.yaml, or the file of its comment `# in NAME`.
   */
  apply(block: string): { readonly name: string; readonly text: string } {
    const name = /^# (?:in )?(\S+\.yaml)\n/.exec(block)?.[1] ?? 'compose.yaml';
    const file = parseDocument(this.texts.get(name) ?? '{}');
    const change = parseDocument(block);
    assert.deepEqual(change.errors, []);
    assert.ok(isMap(file.contents) && isMap(change.contents));
    const isWhole = block.startsWith(`# ${name}`);
    if (isWhole) assert.partialDeepStrictEqual(change.toJS(), file.toJS());
    else edit(file.contents, change.contents);
    const text = isWhole ? block : file.toString();
    this.texts.set(name, text);
    return { name, text };
  }
}

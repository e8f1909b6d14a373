/** Resolves a thread's entry file, in both the source (`.ts`) and the build (`.js`). */

/** The URL of `src/workers/<pool>/entry`. Tests pass their own URLs. */
export function workerEntry(pool: string): URL {
  // The compiler rewrites import specifiers but no URLs, so the extension follows this file's own.
  const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
  return new URL(`../../../workers/${pool}/entry.${extension}`, import.meta.url);
}

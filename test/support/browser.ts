/** Debian's Chromium, without its own network traffic. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Browser, chromium } from 'playwright-core';
import { shellQuote } from '../../src/shared/kit/shell-quote.ts';
import type { Undo } from './undo.ts';

const CHROMIUM = '/usr/bin/chromium';

/** `prefix` is a command that runs the browser, such as the one that enters a network namespace. */
export function launchBrowser(undo: Undo, prefix: readonly string[] = []): Promise<Browser> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-browser-'));
  undo.add("remove the browser's files", () => rmSync(directory, { recursive: true }));
  const executablePath = join(directory, 'chromium');
  const command = [...prefix, CHROMIUM].map(shellQuote).join(' ');
  writeFileSync(executablePath, `#!/bin/sh\nexec ${command} "$@"\n`, { mode: 0o755 });
  return chromium.launch({
    executablePath,
    args: [
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-domain-reliability',
      '--disable-gpu',
      '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost',
    ],
  });
}

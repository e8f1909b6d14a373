/** Turns a token with a pattern into a deployer of the preview that a call names (PRV8, PRV9). */
import { isPattern, matchesPattern } from '../../../shared/model/previews.ts';
import { PREVIEW_HEADER } from '../../../shared/rpc/preview-header.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import type { ApiToken } from '../../../shared/wire/gen/tokens.ts';
import type { LocalCall } from '../../cluster/rpc/local-calls.ts';
import type { View } from '../../cluster/store/view.ts';
import { ordinaryParts, ordinaryText } from './ordinary-stacks.ts';
import { rule, type ScopedToken, type StackRule } from './stack-scope.ts';

const { CA, Operations, Previews, Tokens, Variables, Volumes } = SERVICES;

const OF_NO_PREVIEW: ReadonlySet<string> = new Set(
  [
    CA.GetRootCACertificate,
    Operations.ListFeatures,
    Previews.ListPreviews,
    Tokens.Identify,
    Tokens.ListSshManagers,
    Variables.GetVariables,
    Variables.ListVariables,
  ].map(({ path }) => path),
);

/** What a pattern's token may call besides a deployer's calls, whatever role the call needs otherwise. */
export const PATTERN_RULES: ReadonlyMap<string, StackRule> = new Map([
  ...[Variables.GetVariables, Variables.ListVariables].map((method) =>
    rule(method, {
      request: ({ stack }, scope) => ({
        stack: stack === scope.token.pattern ? stack : scope.only(stack),
      }),
    }),
  ),
  rule(Previews.ClaimPreview, { request: ({ stack }, scope) => ({ stack: scope.only(stack) }) }),
  rule(Volumes.RemoveStackData, {
    request: (request, scope) => ({ ...request, stack: scope.only(request.stack) }),
  }),
]);

/** The first value, as the handlers read it. */
export const previewNamedBy = ({ metadata }: LocalCall): string | undefined =>
  [...metadata].find(([name]) => name === PREVIEW_HEADER)?.[1];

export const scopedTo = (token: ApiToken, named: string | undefined): ScopedToken =>
  isPattern(token.stack) ? { ...token, stack: named ?? token.stack, pattern: token.stack } : token;

/** Why the token may not make a call that names this preview, or none. */
export function patternRefusal(
  view: View,
  { stack }: ApiToken,
  { path, named }: { readonly path: string; readonly named: string | undefined },
  nowMs: number,
): string | undefined {
  if (stack === '') return undefined;
  if (!isPattern(stack))
    return named === undefined ? undefined : `it is limited to stack ${stack}, which is no preview`;
  const limit = `it is limited to the previews ${stack}`;
  if (named === undefined) {
    if (OF_NO_PREVIEW.has(path)) return undefined;
    return `${limit}, and the command names none of them`;
  }
  if (!matchesPattern(stack, named)) return limit;
  const parts = ordinaryParts(view, named, nowMs);
  return parts.length === 0 ? undefined : `${limit}, and ${ordinaryText(named, parts)}`;
}

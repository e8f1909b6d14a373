/** `x-skein.routes`. */
import { routeName } from '../../model/routes/http-routes.ts';
import { parseRoute, type Route, routeFrom } from '../../model/routes/route-syntax.ts';
import { checkedRoute, ROUTES, withRoutePort } from '../../spec/routes.ts';
import { SyntaxProblem } from '../../spec/syntax/problem.ts';
import { either, flag, keys, list, names, type Output, something, text } from '../source/shapes.ts';
import { placeOf, type Tree, treeAt } from '../source/tree.ts';
import { directKey } from './direct-key.ts';
import { entriesOf, itemsOf, wordOf } from './trees.ts';
import { withRouteNames } from '../../model/routes/route-access.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import type { Diagnostics } from './diagnostics.ts';
import { scopedName } from '../../model/stack-names.ts';
import { nameInCluster } from './objects.ts';

const routeKeys = keys(
  {
    host: text(),
    path: text(),
    port: text('a port'),
    tls: text(),
    strip_path: flag,
    max_body: text('a size'),
    timeout: text('a duration'),
    protocol: text(),
    redirect: text(),
    weight: text('a number'),
    keep_path: flag,
    auth: something(
      keys({ basic: text('the name of a secret'), forward: text('a URL'), headers: list(text()) }),
      'basic: SECRET or forward: URL',
    ),
    allow: something(list(text('a subnet')), 'a list of subnets'),
    headers: names(text()),
    compress: flag,
    sticky: flag,
    http2: flag,
    dns: text(),
  },
  ['host'],
);

const route = either({ text: text(), entries: routeKeys }, 'a route such as shop.example.com');

/** Empty if the shape has already reported that the host is missing. */
function routesIn(written: Output<typeof route>): readonly Route[] {
  if (typeof written === 'string') return [checkedRoute(parseRoute(written))];
  if (written.host === undefined) return [];
  const { auth, allow, headers = [], ...plain } = written;
  // Neither may leave the route open without a word.
  if (allow?.length === 0) throw new SyntaxProblem('"allow" is empty; list a subnet, or remove it');
  if (auth !== undefined && (auth.basic ?? auth.forward) === undefined)
    throw new SyntaxProblem('"auth" needs basic: SECRET or forward: URL');
  const given = [
    ...Object.entries({ ...plain, 'auth-basic': auth?.basic, 'auth-forward': auth?.forward }),
    ...(auth?.headers ?? []).map((name) => ['auth-header', name] as const),
    ...(allow ?? []).map((subnet) => ['allow', subnet] as const),
    ...[...headers].map(([name, value = '']) => ['header', `${name}:${value}`] as const),
  ].filter(([, value]) => value !== undefined);
  return [checkedRoute(routeFrom(given.map(([key, value]) => [key, String(value)])))];
}

/** The TCP ports of `expose`. A range counts as its two ends. */
function exposedBy(service: Tree): number[] {
  const expose = treeAt(service, ['expose']);
  return (expose?.kind === 'list' ? expose.items : [])
    .flatMap((item) => /^(\d+)(?:-(\d+))?(?:\/tcp)?$/i.exec(wordOf(item) ?? '')?.slice(1) ?? [])
    .map(Number)
    .filter((port) => port >= 1 && port <= 65_535);
}

export const ROUTES_KEY = directKey(list(route), (writer, written, service) => {
  const exposed = exposedBy(service);
  const taken = new Set<string>();
  const complete = (each: Route): Route => {
    const name = routeName(each);
    if (taken.has(name)) throw new SyntaxProblem(`route ${name} is given twice`);
    taken.add(name);
    return withRoutePort(each, writer.spec, exposed);
  };
  writer.add(
    ROUTES,
    writer.items(written, [], (each) => routesIn(each).map(complete)),
  );
});

/** The secrets that a service's routes name, as the file calls them. */
export const routeSecretsIn = (service: Tree): string[] =>
  itemsOf(treeAt(service, ['x-skein', 'routes'])).flatMap((item) => {
    const parsed = parseRoute(wordOf(item) ?? '');
    const name =
      typeof parsed === 'string' ? wordOf(treeAt(item, ['auth', 'basic'])) : parsed.authBasic;
    return name ?? [];
  });

type StackFile = { readonly tree: Tree; readonly stack: string; readonly diagnostics: Diagnostics };

/** Gives the file's own secrets and services, where routes name them, their names in the cluster. */
export function withStackNames(
  spec: ServiceSpec,
  service: Tree,
  { tree, stack, diagnostics }: StackFile,
): ServiceSpec {
  const secretName = (key: string): string => {
    const secrets = entriesOf(treeAt(tree, ['secrets']));
    if (!secrets.has(key))
      diagnostics.missing(placeOf(service, ['x-skein', 'routes']), key, 'secrets', secrets);
    return nameInCluster(secrets.get(key)?.value, key, stack);
  };
  const serviceName = (name: string): string => {
    const own = entriesOf(treeAt(tree, ['services'])).keys();
    const key = own.find((each) => each.toLowerCase() === name);
    if (key === undefined) return name;
    return `${stack}_${scopedName(stack, key)
      .slice(stack.length + 1)
      .toLowerCase()}`;
  };
  return withRouteNames(spec, secretName, serviceName);
}

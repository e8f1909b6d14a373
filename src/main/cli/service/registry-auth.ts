/** `--with-registry-auth`: what `docker login` keeps, in the form in which Docker's API takes it. */
import { spawnSync } from 'node:child_process';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { CommandError } from '../command-error.ts';
import { dockerFile, field } from '../docker-config.ts';
import { containerOf, withContainer } from '../../spec/edit.ts';

/** Under which Docker Hub's credentials are kept. */
const HUB = 'https://index.docker.io/v1/';
/** What a helper gives as the user of a token. */
const TOKEN_USER = '<token>';

type Environment = Readonly<Record<string, string | undefined>>;

/** `ghcr.io` of `ghcr.io/me/web:1`; a first part without dot or port is a name of Docker Hub's. */
export function registryOf(image: string): string {
  const [first = '', ...rest] = image.split('/');
  const isHost = rest.length > 0 && (/[.:]/.test(first) || first === 'localhost');
  return isHost && !/^(?:index\.)?docker\.io$/.test(first) ? first : HUB;
}

const textOf = (value: unknown): string => (typeof value === 'string' ? value : '');

function credentials(username: string, secret: string, server: string): object {
  return username === TOKEN_USER
    ? { identitytoken: secret, serveraddress: server }
    : { username, password: secret, serveraddress: server };
}

/** Of the program that keeps them, as `docker-credential-pass get`. */
function fromHelper(helper: string, server: string, env: Environment): object | undefined {
  const program = `docker-credential-${helper}`;
  const { error, status, stdout } = spawnSync(program, ['get'], {
    input: server,
    encoding: 'utf8',
    env: { ...env },
  });
  if (error !== undefined) throw new CommandError(`--with-registry-auth: ${error.message}`);
  if (status !== 0) return undefined;
  const found: unknown = JSON.parse(stdout);
  return credentials(textOf(field(found, 'Username')), textOf(field(found, 'Secret')), server);
}

function fromFile(config: unknown, server: string): object | undefined {
  const auths = field(config, 'auths');
  const entry = field(auths, server) ?? field(auths, `https://${server}`);
  const token = textOf(field(entry, 'identitytoken'));
  if (token !== '') return credentials(TOKEN_USER, token, server);
  const pair = Buffer.from(textOf(field(entry, 'auth')), 'base64').toString();
  const colon = pair.indexOf(':');
  return colon < 1
    ? undefined
    : credentials(pair.slice(0, colon), pair.slice(colon + 1).replace(/\0+$/, ''), server);
}

/** @throws CommandError when this user is not logged in to the image's registry */
export function registryAuth(image: string, env: Environment = process.env): string {
  const known = knownAuth(image, env);
  if (known !== undefined) return known;
  const server = registryOf(image);
  const name = server === HUB ? '' : ` ${server}`;
  throw new CommandError(`--with-registry-auth: not logged in; run "docker login${name}" first`);
}

/** Undefined where this user is not logged in: most registries give images to everybody. */
function knownAuth(image: string, env: Environment): string | undefined {
  const server = registryOf(image);
  let config: unknown;
  try {
    config = dockerFile(env, 'config.json');
  } catch {
    config = undefined; // nobody has logged in yet
  }
  const helper =
    textOf(field(field(config, 'credHelpers'), server)) || textOf(field(config, 'credsStore'));
  const found =
    (helper === '' ? undefined : fromHelper(helper, server, env)) ?? fromFile(config, server);
  if (found === undefined) return undefined;
  // Engines want the padding that Node's base64url leaves out.
  const base64 = Buffer.from(JSON.stringify(found)).toString('base64');
  return base64.replaceAll('+', '-').replaceAll('/', '_');
}

export function withRegistryAuth(spec: ServiceSpec): ServiceSpec {
  return withContainer(spec, {
    pullOptions: { registryAuth: registryAuth(containerOf(spec).image) },
  });
}

/** With what is known of the registry, for one of many services. */
export function withKnownAuth(spec: ServiceSpec, env: Environment = process.env): ServiceSpec {
  const auth = knownAuth(containerOf(spec).image, env);
  return auth === undefined ? spec : withContainer(spec, { pullOptions: { registryAuth: auth } });
}

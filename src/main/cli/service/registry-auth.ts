/** The credentials that `docker login` stored, encoded as Docker's API expects them. */
import { runSync } from '../../../shared/host/run.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { codeOf, whyOf } from '../../../shared/kit/why.ts';
import { dockerFile, field } from '../docker/docker-config.ts';
import { containerOf, withContainer } from '../../../shared/spec/edit.ts';

/** The key of Docker Hub's credentials. */
const HUB = 'https://index.docker.io/v1/';
/** The user name that a credential helper returns for an identity token. */
const TOKEN_USER = '<token>';

type Environment = Readonly<Record<string, string | undefined>>;

/** `ghcr.io` for `ghcr.io/me/web:1`. A first part without a dot or port is a Docker Hub namespace. */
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

/** A credential helper may ask the user for a passphrase. */
const HELPER_TIMEOUT_MS = 10 * 60_000;

/** Asks a credential helper, as with `docker-credential-pass get`. */
function fromHelper(helper: string, server: string, env: Environment): object | undefined {
  const program = `docker-credential-${helper}`;
  const stdout = runSync(program, ['get'], { input: server, env, timeoutMs: HELPER_TIMEOUT_MS });
  if (typeof stdout !== 'string') {
    if (stdout.failure === 'exit') return undefined;
    throw stdout;
  }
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

/** Undefined if the user is not logged in, which public images do not require. */
function knownAuth(server: string, env: Environment): string | undefined {
  let config: unknown;
  try {
    config = dockerFile(env, 'config.json');
  } catch (error) {
    if (codeOf(error) !== 'ENOENT') throw error;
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

/** The user's logins. Each registry's is read once, because a credential helper is a process. */
export class Logins {
  readonly #warn: (text: string) => void;
  readonly #env: Environment;
  readonly #byRegistry = new Map<string, string | undefined>();

  constructor(warn: (text: string) => void, env: Environment = process.env) {
    this.#warn = warn;
    this.#env = env;
  }

  /** The credentials for the image's registry; undefined without a login. */
  of(image: string): string | undefined {
    const server = registryOf(image);
    if (!this.#byRegistry.has(server)) this.#byRegistry.set(server, this.#read(server));
    return this.#byRegistry.get(server);
  }

  #read(server: string): string | undefined {
    try {
      return knownAuth(server, this.#env);
    } catch (error) {
      // The message of a syntax error quotes the input, which may hold the secret.
      const why =
        error instanceof SyntaxError
          ? 'config.json or its credential helper gave no JSON'
          : whyOf(error);
      this.#warn(`Warning: cannot read the login for ${server}: ${why}; continuing without it\n`);
      return undefined;
    }
  }
}

/** Gives each spec the login for its image's registry. A spec without a login is unchanged. */
export function withLogins(
  specs: readonly ServiceSpec[],
  warn: (text: string) => void,
  env?: Environment,
): readonly ServiceSpec[] {
  const logins = new Logins(warn, env);
  return specs.map((spec) => {
    const registryAuth = logins.of(containerOf(spec).image);
    return registryAuth === undefined
      ? spec
      : withContainer(spec, { pullOptions: { registryAuth } });
  });
}

/** The same for one spec. */
export const withLogin = (spec: ServiceSpec, warn: (text: string) => void): ServiceSpec =>
  withLogins([spec], warn)[0] ?? spec;

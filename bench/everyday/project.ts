/** The files of a small team's project: a web service with a route, a worker, a migration and Postgres. */
export const SITE = 'shop.test';
/** The tag of the image that Compose runs. `docker build` builds it. */
export const COMPOSE_IMAGE = 'shop';

export type Shape = {
  readonly replicas: number;
  /** The interval of the web service's health check. Docker's default is 30 s. */
  readonly interval?: string;
};

/** Postgres's libraries bring `psql` for the migration, and give the image an ordinary size. */
const DOCKERFILE = `FROM node:26-alpine
COPY --from=postgres:15-alpine /usr/lib /usr/lib
WORKDIR /app
COPY app .
CMD ["node", "web.js"]
`;

const webCode = (version: string): string => `const version = '${version}';
const server = require('http').createServer((request, response) => response.end(version)).listen(3000);
process.on('SIGTERM', () => server.close());
`;

const WORKER_CODE = `const timer = setInterval(() => {}, 1000);
process.on('SIGTERM', () => clearInterval(timer));
`;

const MIGRATION = `exec /usr/lib/postgresql/*/bin/psql postgres://postgres:test@db/postgres -c 'create table if not exists t (a int)'
`;

/** With a variable, nginx looks the name up again when the containers have been replaced. `$$` is Compose's `$`. */
const NGINX_SITE = `server {
  listen 80;
  resolver 127.0.0.11 valid=1s ipv6=off;
  location / { set $$web http://web:3000; proxy_pass $$web; proxy_connect_timeout 1s; }
}`;

function services({ replicas, interval }: Shape, image: object, route: object = {}): object {
  const depends_on = { migrate: { condition: 'service_completed_successfully' } };
  const app = { ...image, restart: 'always', depends_on };
  const healthcheck = { test: ['CMD', 'wget', '-qO-', 'http://127.0.0.1:3000/'], interval };
  return {
    web: { ...app, deploy: { replicas }, healthcheck, ...route },
    worker: { ...app, command: ['node', 'worker.js'] },
    migrate: {
      ...image,
      command: ['sh', 'migrate.sh'],
      depends_on: { db: { condition: 'service_healthy' } },
    },
    db: {
      image: 'postgres:15-alpine',
      pull_policy: 'never',
      restart: 'always',
      environment: { POSTGRES_PASSWORD: 'test' },
      volumes: ['data:/var/lib/postgresql/data'],
      healthcheck: { test: ['CMD', 'pg_isready', '-h', '127.0.0.1'], interval: '10s' },
    },
  };
}

export function forSkein(shape: Shape): object {
  const route = { 'x-skein': { routes: [{ host: SITE, port: 3000, tls: 'off' }] } };
  return { services: services(shape, { build: '.' }, route) };
}

/** Compose has no routes, and its replicas cannot share a published port, so nginx is in front. */
export function forCompose(shape: Shape): object {
  const proxy = {
    image: 'nginx:stable-alpine',
    pull_policy: 'never',
    ports: ['80:80'],
    configs: [{ source: 'site', target: '/etc/nginx/conf.d/default.conf' }],
  };
  return {
    services: { ...services(shape, { image: COMPOSE_IMAGE, pull_policy: 'never' }), proxy },
    configs: { site: { content: NGINX_SITE } },
  };
}

/**
 * The project's files by path. The web service responds with `version`, which is one line of its
 * code.
 */
export const projectFiles = (compose: object, version: string): Record<string, string> => ({
  'compose.yaml': JSON.stringify({ name: 'shop', volumes: { data: {} }, ...compose }),
  Dockerfile: DOCKERFILE,
  'app/web.js': webCode(version),
  'app/worker.js': WORKER_CODE,
  'app/migrate.sh': MIGRATION,
});

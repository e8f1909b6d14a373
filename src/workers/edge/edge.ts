/** The proxy of one entry node: turns the main thread's messages into listeners, routes and backends. */
import { setTimeout as sleep } from 'node:timers/promises';
import { createSecureContext } from 'node:tls';
import { whyOf } from '../../shared/kit/why.ts';
import { Caller, Responder, threadStopped } from '../../shared/lanes/calls.ts';
import { type LogMessage, logMessage } from '../../shared/lanes/common.ts';
import type { EdgeThreadData, FromEdge, EdgeCalls, ToEdge } from '../../shared/lanes/edge.ts';
import { STOP_GRACE_MS } from '../../shared/lanes/mesh.ts';
import { mergeBackends } from '../../shared/model/routes/edge-backends.ts';
import { EdgeBackends, EdgeTable, EdgeUpdate, EdgeRoute } from '../../shared/wire/gen/edge.ts';
import { Shares } from '../../shared/host/peers/core/shares.ts';
import { Gateway } from '../../shared/host/peers/http/gateway.ts';
import { type PeerIdentity, Peers } from '../../shared/host/peers/peers.ts';
import { BusyTasks } from './busy-tasks.ts';
import { Certificates } from './certificates.ts';
import { answer, type Incoming, loginIdOf } from './incoming.ts';
import { requestHeaders, type Sender } from './core/headers.ts';
import { type Forward, Router } from './core/router.ts';
import { Destinations } from './destinations.ts';
import { Exchange, type ExchangeContext, TOO_LARGE } from './exchange.ts';
import { Front } from './front.ts';
import { type EdgeLimits, edgeLimits } from './limits.ts';
import { Listener } from './listener.ts';
import { Listeners, RETIRE_GRACE_MS } from '../../shared/host/listeners/listeners.ts';
import { Outages } from './outages.ts';
import { RequestRecorder } from './request-recorder.ts';
import type { PasswordCalls } from '../../shared/lanes/passwords.ts';
import { clientAddress, isForwardedSecure } from './core/forwarded.ts';
import type { Admission } from './options/authenticator.ts';
import { routedHeaders, RouteOptions, withHsts } from './options/route-options.ts';
import { checkRoute, responds } from './route-check.ts';
import type { Moment } from './saved-requests.ts';

/** A warning about one service or limit is logged at most this often. */
const WARNING_EVERY_MS = 60_000;
const STOP_POLL_MS = 50;
const SAVE_EVERY_MS = 30_000;

const now = (): Moment => ({ monotonicMs: performance.now(), wallMs: Date.now() });

export class Edge {
  readonly #data: EdgeThreadData;
  readonly #send: (message: FromEdge | LogMessage) => boolean;
  readonly #gateway = new Gateway();
  readonly #calls: Responder<EdgeCalls>;
  readonly #peers = new Peers(
    () => this.#identity,
    (nodeId) => this.#send({ t: 'suspect', nodeId }),
  );
  readonly #certificates = new Certificates((certificate, reason) =>
    this.#warn(certificate, 'cannot load a certificate', { certificate, reason }),
  );
  readonly #context: ExchangeContext;
  readonly #passwords = new Caller<PasswordCalls>({ send: (message) => this.#send(message) }, () =>
    threadStopped('main'),
  );
  readonly #options: RouteOptions;
  readonly #front: Front;
  readonly #sockets: Listeners;
  readonly #shares: Shares;
  readonly #recorder = new RequestRecorder((message) => this.#send(message));
  readonly #saving = setInterval(() => this.#saveKnown(), SAVE_EVERY_MS).unref();
  readonly #warned = new Set<string>();
  readonly #isTrusted = (address: string): boolean => this.#router.isTrusted(address);
  #router = this.#routerFor(EdgeTable.create({}));
  #backends = EdgeBackends.create({});
  #listeners: readonly Listener[] = [];
  #identity: PeerIdentity | undefined;
  #nodeId = '';
  #requests = 0;

  constructor(
    data: EdgeThreadData,
    send: (message: FromEdge | LogMessage) => boolean,
    limits: EdgeLimits = edgeLimits(),
  ) {
    this.#data = data;
    this.#send = send;
    this.#sockets = new Listeners({ thread: 'edge', handover: data.handover, send });
    this.#calls = new Responder<EdgeCalls>(
      { send },
      {
        finish: (id) => this.#gateway.finish(id),
        check: (route) => checkRoute(this.#context, this.#router.routes, EdgeRoute.decode(route)),
        samples: (request) => this.#recorder.samples.read(request, performance.now()),
      },
    );
    this.#shares = new Shares(limits.requests);
    this.#context = {
      destinations: new Destinations(this.#gateway, this.#peers, new BusyTasks(send)),
      limits,
      outages: new Outages(
        (outages) => send({ t: 'outages', outages }),
        (port) => responds(this.#context, this.#router.routes, port),
      ),
      onFailure: (serviceId, status, reason) => this.#failed(serviceId, status, reason),
    };
    this.#options = new RouteOptions(this.#context, (check) =>
      this.#passwords.call('verify', check),
    );
    this.#front = new Front({
      limits,
      certificates: this.#certificates,
      onRequest: (client) => this.#serve(client),
      fallback: data.fallback,
      isTrusted: this.#isTrusted,
      onShed: send,
      warn: (text, fields) => this.#warn(text, text, fields),
    });
  }

  handle(messages: readonly ToEdge[]): void {
    for (const message of messages) {
      if (message.t === 'identity') {
        const { nodeId, clusterId, cert, key, ca } = message;
        this.#nodeId = nodeId;
        this.#identity = { clusterId, context: createSecureContext({ cert, key, ca }) };
        this.#peers.renew();
      } else if (message.t === 'takeOver') this.#takeOver();
      else if (message.t === 'retire') this.#retire();
      else if (message.t === 'update') this.#update(EdgeUpdate.decode(message.message));
      else if (message.t === 'withdrawn') this.#gateway.setWithdrawn(new Set(message.taskIds));
      else if (message.t === 'known') this.#restoreKnown(message.saved);
      else if (message.t === 'silentPeers') this.#peers.silent = new Set(message.nodeIds);
      else if (message.t === 'call') this.#calls.receive(message);
      else if (message.t === 'reply') this.#passwords.receive(message);
      else if (message.t === 'targets') this.#gateway.setTargets(message.targets);
    }
    this.#context.destinations.update(this.#backends, this.#nodeId);
  }

  /** Requests in progress get time to finish. */
  async close(): Promise<void> {
    clearInterval(this.#saving);
    this.#saveKnown();
    this.#sockets.close();
    this.#closeListeners();
    this.#front.close(0);
    const untilMs = performance.now() + STOP_GRACE_MS;
    while (this.#requests > 0 && performance.now() < untilMs) await sleep(STOP_POLL_MS);
    // For the last responses to be written.
    await sleep(STOP_POLL_MS);
    this.#front.destroy();
    this.#gateway.setTargets([]);
    this.#context.destinations.update(EdgeBackends.create({}), this.#nodeId);
    this.#peers.end();
    await this.#options.close();
    this.#recorder.stop();
  }

  #takeOver(): void {
    void this.#sockets.takeOver(this.#listeners.map(({ opened }) => opened));
  }

  /** The listeners stay in the list, because redirects name the HTTPS port. */
  #retire(): void {
    if (this.#sockets.isRetired) return;
    this.#peers.keepsStreams = false;
    this.#sockets.retire(() => this.#requests === 0 && this.#front.isEmpty);
    for (const listener of this.#listeners) listener.close();
    this.#front.close(RETIRE_GRACE_MS);
  }

  #saveKnown(): void {
    if (this.#sockets.isRetired) return;
    const saved = this.#recorder.samples.save(now());
    if (saved !== undefined) this.#send({ t: 'known', saved });
  }

  #restoreKnown(saved: Uint8Array): void {
    try {
      this.#recorder.samples.restore(saved, now());
    } catch (error) {
      const text = 'cannot use the saved list of working requests; learning them again';
      this.#warn(text, text, { reason: whyOf(error) });
    }
  }

  #update(update: EdgeUpdate): void {
    const { table, certificates } = update;
    if (certificates !== undefined) this.#certificates.replace(certificates.certificates);
    const backends = mergeBackends(this.#backends, update);
    this.#context.outages.forgetChanged(this.#backends, backends);
    this.#backends = backends;
    this.#recorder.update(this.#nodeId, { table, backends });
    if (table === undefined) return;
    this.#router = this.#routerFor(table);
    this.#front.tls.setRoutes(table.routes);
    this.#context.outages.keepOnly(this.#router.routes);
    if (table.routes.length > 0) return this.#openListeners();
    this.#closeListeners();
    this.#front.destroy();
  }

  #routerFor(table: EdgeTable): Router {
    return new Router(table, {
      canServe: ({ serviceId, port, redirect }) =>
        redirect !== '' || this.#context.destinations.hasBackend(serviceId, port),
      shareCertificate: (host, serverName) => this.#certificates.areShared(host, serverName),
      httpsPort: () =>
        this.#listeners.find(({ state }) => state?.scheme === 'https')?.state?.port ?? 443,
    });
  }

  #openListeners(): void {
    if (this.#listeners.length > 0 || this.#sockets.isRetired) return;
    this.#listeners = (['http', 'https'] as const).flatMap((scheme) =>
      this.#data[scheme].map(
        (address) =>
          new Listener(scheme, address, {
            listeners: this.#sockets,
            onConnection: (socket) => this.#front.accept(socket, scheme === 'https'),
            onChange: () => this.#reportListeners(),
          }),
      ),
    );
  }

  #closeListeners(): void {
    for (const listener of this.#listeners) listener.close();
    this.#listeners = [];
    this.#reportListeners();
  }

  #reportListeners(): void {
    const listeners = this.#listeners.flatMap(({ state }) => state ?? []);
    if (!this.#sockets.isRetired) this.#send({ t: 'listeners', listeners });
  }

  #serve(client: Incoming): void {
    const { authority, target, headers } = client;
    const { address, serverName } = client.connection;
    const origin = clientAddress(address, headers['x-forwarded-for'], this.#isTrusted);
    this.#recorder.observe(client, origin);
    const isTls = serverName !== undefined;
    const isTrusted = this.#router.isTrusted(address);
    const isSecure = isTls || (isTrusted && isForwardedSecure(headers['x-forwarded-proto']));
    const decision = this.#router.decide({
      authority,
      target,
      serverName,
      isSecure,
      address: origin,
      isHttp2: ':method' in headers,
    });
    if ('status' in decision) return answer(client, decision);
    const { route, gate } = decision;
    client.trace.serviceId = route.serviceId;
    const sender = { address, isTls, isTrusted, isSecure };
    if (gate === undefined) return this.#forward(client, decision, sender);
    if ('status' in gate) return answer(client, withHsts(gate, route));
    this.#requests += 1;
    void this.#options
      .authenticate(client, route, gate, (admission) =>
        this.#forward(client, decision, sender, admission),
      )
      .finally(() => (this.#requests -= 1));
  }

  #forward(
    client: Incoming,
    { route, path }: Forward,
    sender: Sender & { readonly isSecure: boolean },
    admission?: Admission,
  ): void {
    const { authority, headers, method, hasBody } = client;
    const { serviceId, port, h2c, timeoutMs, maxBodyBytes } = route;
    if (maxBodyBytes > 0 && Number(headers['content-length']) > maxBodyBytes) {
      return answer(client, TOO_LARGE);
    }
    const free = this.#shares.take(serviceId, client.trace.account?.caller);
    if (free === undefined) {
      this.#failed(serviceId, 503, `limit of ${this.#shares.count(serviceId)} requests reached`);
      return answer(client, { status: 503, text: 'the service has too many requests\n' });
    }
    this.#requests += 1;
    const head = { authority, connection: headers.connection };
    const visit = { nodeId: this.#nodeId, isSecure: sender.isSecure, admission };
    const response = this.#options.forResponse(client, route, visit);
    const request = {
      serviceId,
      port,
      isH2c: h2c,
      timeoutMs: timeoutMs || this.#context.limits[h2c ? 'h2cResponseMs' : 'responseMs'],
      method,
      path,
      headers: routedHeaders(requestHeaders(client.rawHeaders, head, sender), route, admission),
      affinity: response?.affinity,
      hasBody,
      upgrade: client.upgradeTo,
      expectsContinue: client.expectsContinue,
      loginId: loginIdOf(client),
    };
    new Exchange(this.#context, client, request, response?.filter).start(maxBodyBytes, () => {
      this.#requests -= 1;
      free();
    });
  }

  #failed(serviceId: string, status: number, reason: string): void {
    const service = this.#context.destinations.nameOf(serviceId);
    this.#warn(serviceId, 'cannot forward a request', { service, status, reason });
  }

  #warn(subject: string, text: string, fields: object): void {
    if (this.#warned.has(subject)) return;
    this.#warned.add(subject);
    setTimeout(() => this.#warned.delete(subject), WARNING_EVERY_MS).unref();
    this.#send(logMessage('warn', text, fields));
  }
}

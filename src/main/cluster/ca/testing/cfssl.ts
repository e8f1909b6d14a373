/**
 * A certificate authority outside the cluster for tests: it answers as cfssl's signing endpoint does, on an
 * address of this machine, and signs for those alone who show a manager's certificate.
 */
import { execFileSync } from 'node:child_process';
import type { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer, type Server } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { TLSSocket } from 'node:tls';
import * as v from 'valibot';
import { Role } from '../../rpc/authorise.ts';
import { clientCertificate } from '../../rpc/peer-certificate.ts';
import {
  certificateRequest,
  newKey,
  nodeCertificate,
  type NodeSubject,
  OID,
  parseRequest,
} from '../../../base/x509/certificates.ts';
import { subjectField } from '../../../base/x509/chains.ts';
import * as der from '../../../base/x509/core/der.ts';
import type { RootCa } from '../root.ts';
import { extension, resigned } from './resigned.ts';

const HOUR_MS = 3_600_000;
const IP_ADDRESS = 7;

const SignRequest = v.object({
  certificate_request: v.string(),
  hosts: v.nullable(v.array(v.string())),
  subject: v.object({ CN: v.string(), names: v.array(v.record(v.string(), v.string())) }),
  profile: v.string(),
});

export type Signed = { readonly profile: string; readonly name: string; readonly by: string };

/** From now, which may be before: nodes renew certificates that are near their end. */
type Life = { readonly fromMs: number; readonly toMs: number };

export class TestAuthority implements AsyncDisposable {
  readonly #root: RootCa;
  /** By whose certificates it knows managers. */
  readonly roots: X509Certificate[];
  readonly #server: Server;
  readonly #host: string;
  #port = 0;
  /** What it has signed, for whom, and who asked. */
  readonly signed: Signed[] = [];
  /** What it says in place of signing. */
  refusal: string | undefined;
  /** Of the next certificates of nodes, one after the other; the last one stays. */
  lives: Life[] = [{ fromMs: -HOUR_MS, toMs: 100 * HOUR_MS }];

  private constructor(root: RootCa, host: string, tls: { cert: string; key: string }) {
    this.#root = root;
    this.roots = [...root.roots];
    this.#host = host;
    this.#server = createServer({ ...tls, requestCert: true, rejectUnauthorized: false });
    this.#server.on('request', (request, response) => void this.#answer(request, response));
  }

  /** One that has the root's key. */
  static async start(root: RootCa, host = '127.0.0.1'): Promise<TestAuthority> {
    const key = await newKey();
    const address = Uint8Array.from(host.split('.'), Number);
    const names = der.sequence(der.implicit(IP_ADDRESS, address));
    const plain = certificateOf(root, certificateRequest(key), {
      organization: 'outside',
      organizationalUnit: 'authority',
      commonName: 'authority',
      dnsNames: [],
      fromMs: -HOUR_MS,
      toMs: HOUR_MS,
    });
    const cert = resigned(plain, keyOf(root), {
      [OID.SUBJECT_ALTERNATIVE_NAME]: extension(OID.SUBJECT_ALTERNATIVE_NAME, names),
    });
    const authority = new TestAuthority(root, host, { cert, key });
    await authority.listen();
    return authority;
  }

  get url(): string {
    return `https://${this.#host}:${this.#port}/api/v1/cfssl/sign`;
  }

  /** Answers, at the address that it had if it had one. */
  async listen(): Promise<void> {
    this.#server.listen(this.#port, this.#host);
    await once(this.#server, 'listening');
    const address = this.#server.address();
    if (typeof address === 'object' && address !== null) this.#port = address.port;
  }

  /** Nobody is there any more. */
  async close(): Promise<void> {
    this.#server.closeAllConnections();
    await new Promise((resolve) => void this.#server.close(resolve));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const by = this.#managerAt(request);
    const signRequest = v.parse(SignRequest, await json(request));
    const why = by === undefined ? 'only managers may ask' : this.refusal;
    const { profile, subject } = signRequest;
    if (why === undefined) this.signed.push({ profile, name: subject.CN, by: by ?? '' });
    const result = why === undefined ? { certificate: this.#sign(signRequest) } : null;
    const errors = why === undefined ? [] : [{ code: 5100, message: why }];
    response.setHeader('content-type', 'application/json');
    response.end(JSON.stringify({ success: why === undefined, result, errors, messages: [] }));
  }

  #managerAt({ socket }: IncomingMessage): string | undefined {
    if (!(socket instanceof TLSSocket)) return undefined;
    const leaf = clientCertificate(socket, this.roots);
    return leaf !== undefined && subjectField(leaf, 'OU').includes(Role.MANAGER)
      ? subjectField(leaf, 'CN')[0]
      : undefined;
  }

  #sign({
    certificate_request: csr,
    subject,
    hosts,
    profile,
  }: v.InferOutput<typeof SignRequest>): string {
    if (profile === 'CA') return vouchedFor(csr, this.#root);
    const life = this.lives.length > 1 ? this.lives.shift() : this.lives[0];
    if (life === undefined) throw new Error('no life is left');
    const field = (name: string): string =>
      subject.names.map((names) => names[name] ?? '').join('');
    return certificateOf(this.#root, csr, {
      organization: field('O'),
      organizationalUnit: field('OU'),
      commonName: subject.CN,
      dnsNames: hosts ?? [],
      ...life,
    });
  }
}

function keyOf({ keyPem }: RootCa): string {
  if (keyPem === undefined) throw new Error('the authority has no key');
  return keyPem;
}

type Subject = Omit<NodeSubject, 'notBeforeMs' | 'notAfterMs'> & Life;

function certificateOf(root: RootCa, csr: string, { fromMs, toMs, ...subject }: Subject): string {
  const nowMs = Date.now();
  const times = { notBeforeMs: nowMs + fromMs, notAfterMs: nowMs + toMs };
  const issuer = { certificatePem: root.certificatePem, keyPem: keyOf(root) };
  return nodeCertificate({ ...subject, ...times }, parseRequest(csr).key, issuer);
}

/** The certificate of another root, by this one: as somebody else's tool makes it. */
function vouchedFor(csr: string, root: RootCa): string {
  const directory = mkdtempSync(join(tmpdir(), 'skein-authority-'));
  const file = (name: string): string => join(directory, name);
  try {
    writeFileSync(file('csr'), csr);
    writeFileSync(file('ca'), root.certificatePem);
    writeFileSync(file('key'), keyOf(root));
    writeFileSync(file('ext'), 'basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign');
    const signer = ['-CA', file('ca'), '-CAkey', file('key'), '-CAcreateserial'];
    const what = ['-req', '-in', file('csr'), '-extfile', file('ext'), '-out', file('crt')];
    execFileSync('openssl', ['x509', ...what, ...signer], { stdio: 'ignore' });
    return readFileSync(file('crt'), 'utf8');
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/**
 * A node's identity on disk: root CA, certificate and key.
 *
 * Certificate and key change together, so both are written to temporary files and then renamed, key
 * first. After any crash, either the current or the temporary certificate matches the key, and
 * `load` picks that one. The key file also has headers, which hold the raft log's data key.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { chmod, mkdir, open, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { readText, syncDirectory } from '../../../shared/host/files.ts';
import { formatPem, parsePem } from '../../base/x509/core/pem.ts';
import { CertificateError } from '../../base/x509/certificates.ts';
import { decryptHeaders, encryptHeaders, type Headers } from './encrypted-headers.ts';

/** The key file is encrypted, and no key or the wrong one was given. */
export class LockedError extends Error {
  override readonly name = 'LockedError';

  constructor() {
    super('node is locked, and needs a valid unlock key');
  }
}

export type StoredIdentity = {
  readonly certificatePem: string;
  /** Decrypted, without headers. */
  readonly keyPem: string;
  readonly headers: Headers;
};

/** Storage for a node's identity. An encrypting store takes the unlock key at construction. */
export type KeyStore = {
  readonly loadRoot: () => Promise<string | undefined>;
  readonly saveRoot: (rootPem: string) => Promise<void>;
  /** @throws LockedError, CertificateError */
  readonly load: () => Promise<StoredIdentity | undefined>;
  /** Keeps the current headers unless `headers` replaces or transforms them. */
  readonly save: (
    certificatePem: string,
    keyPem: string,
    headers?: Headers | ((kept: Headers) => Headers),
  ) => Promise<void>;
};

const FILES = {
  root: 'swarm-root-ca.crt',
  certificate: 'swarm-node.crt',
  key: 'swarm-node.key',
} as const;
const MODES = { public: 0o644, secret: 0o600, directory: 0o755 } as const;

async function writeDurably(path: string, text: string, mode: number): Promise<void> {
  await using file = await open(path, 'w', mode);
  await file.chmod(mode);
  await file.writeFile(text);
  await file.sync();
}

function fits(certificatePem: string | undefined, keyPem: string): boolean {
  if (certificatePem === undefined) return false;
  try {
    return new X509Certificate(certificatePem).checkPrivateKey(createPrivateKey(keyPem));
  } catch {
    return false; // treat a partly written file as absent
  }
}

/** The key in `text` as unencrypted PKCS#8. */
function unlock(text: string, unlockKey: Uint8Array | undefined): string {
  const [block] = parsePem(text);
  if (block === undefined) throw new CertificateError('the node key file contains no PEM block');
  const locked = block.label === 'ENCRYPTED PRIVATE KEY';
  if (locked && unlockKey === undefined) throw new LockedError();
  try {
    const key = createPrivateKey({
      key: formatPem(block.label, block.der), // OpenSSL refuses headers it does not know
      format: 'pem',
      ...(locked && unlockKey !== undefined ? { passphrase: Buffer.from(unlockKey) } : {}),
    });
    return key.export({ type: 'pkcs8', format: 'pem' });
  } catch (error) {
    if (locked) throw new LockedError();
    throw new CertificateError('cannot read the node key', { cause: error });
  }
}

function lock(keyPem: string, headers: Headers, unlockKey: Uint8Array | undefined): string {
  const key = createPrivateKey(keyPem);
  const pem =
    unlockKey === undefined
      ? key.export({ type: 'pkcs8', format: 'pem' })
      : key.export({
          type: 'pkcs8',
          format: 'pem',
          cipher: 'aes-256-cbc',
          passphrase: Buffer.from(unlockKey),
        });
  const [block] = parsePem(pem);
  if (block === undefined) throw new CertificateError('cannot write the node key');
  return formatPem(block.label, block.der, encryptHeaders(headers, unlockKey));
}

/** The files of `<state directory>/certificates`. Changes are serialized, so all code must use the node's one instance. */
export class KeyFiles implements KeyStore {
  readonly #directory: string;
  #unlockKey: Uint8Array | undefined;
  #last: Promise<unknown> = Promise.resolve();

  constructor(directory: string, unlockKey?: Uint8Array) {
    this.#directory = directory;
    this.#unlockKey = unlockKey;
  }

  /** Sets the unlock key. @throws LockedError, changing nothing, if it is wrong */
  async unlock(unlockKey: Uint8Array): Promise<void> {
    await this.#alone(async () => {
      const before = this.#unlockKey;
      this.#unlockKey = unlockKey;
      try {
        await this.#load();
      } catch (error) {
        this.#unlockKey = before;
        throw error;
      }
    });
  }

  isLockedWith(unlockKey: Uint8Array | undefined): boolean {
    if (unlockKey === undefined || this.#unlockKey === undefined) {
      return unlockKey === this.#unlockKey;
    }
    return Buffer.compare(unlockKey, this.#unlockKey) === 0;
  }

  /** Re-encrypts with another key, or decrypts. The write is atomic, so one of the keys works. */
  relock(unlockKey: Uint8Array | undefined, headers: Headers = {}): Promise<void> {
    return this.#alone(async () => {
      const stored = await this.#load();
      if (stored !== undefined) {
        await this.#replaceKey(lock(stored.keyPem, { ...stored.headers, ...headers }, unlockKey));
      }
      this.#unlockKey = unlockKey;
    });
  }

  readonly loadRoot = (): Promise<string | undefined> => readText(this.#path(FILES.root));

  readonly saveRoot = async (rootPem: string): Promise<void> => {
    await this.#prepare();
    await writeDurably(this.#temporary(FILES.root), rootPem, MODES.public);
    await rename(this.#temporary(FILES.root), this.#path(FILES.root));
    await syncDirectory(this.#directory);
  };

  readonly load = (): Promise<StoredIdentity | undefined> => this.#alone(() => this.#load());

  async #load(): Promise<StoredIdentity | undefined> {
    const keyText = await readText(this.#path(FILES.key));
    if (keyText === undefined) return undefined;
    const keyPem = unlock(keyText, this.#unlockKey);
    const certificatePem = await this.#matchingCertificate(keyPem);
    if (certificatePem === undefined) return undefined;
    return { certificatePem, keyPem, headers: this.#headersIn(keyText) };
  }

  readonly save: KeyStore['save'] = (certificatePem, keyPem, headers) =>
    this.#alone(async () => {
      const wanted = typeof headers === 'object' ? headers : await this.#headers();
      const made = typeof headers === 'function' ? headers(wanted) : wanted;
      await this.#save(certificatePem, keyPem, made);
    });

  /**
   * Atomically replaces the headers with `change` of the current ones.
   * @throws LockedError, CertificateError
   */
  readonly updateHeaders = (change: (headers: Headers) => Headers): Promise<void> =>
    this.#alone(async () => {
      const stored = await this.#load();
      if (stored === undefined) throw new CertificateError('the node has no key yet');
      await this.#replaceKey(lock(stored.keyPem, change(stored.headers), this.#unlockKey));
    });

  async #replaceKey(keyText: string): Promise<void> {
    await writeDurably(this.#temporary(FILES.key), keyText, MODES.secret);
    await rename(this.#temporary(FILES.key), this.#path(FILES.key));
    await syncDirectory(this.#directory);
  }

  #alone<T>(run: () => Promise<T>): Promise<T> {
    const mine = this.#last.then(run);
    this.#last = mine.catch(() => undefined); // a failure must not block the next one
    return mine;
  }

  async #save(certificatePem: string, keyPem: string, headers: Headers): Promise<void> {
    await this.#prepare();
    const keyText = lock(keyPem, headers, this.#unlockKey);
    await writeDurably(this.#temporary(FILES.certificate), certificatePem, MODES.public);
    await writeDurably(this.#temporary(FILES.key), keyText, MODES.secret);
    await rename(this.#temporary(FILES.key), this.#path(FILES.key));
    await rename(this.#temporary(FILES.certificate), this.#path(FILES.certificate));
    await syncDirectory(this.#directory);
  }

  /** The certificate that matches the key: the current one, or a temporary one left by a crash. */
  async #matchingCertificate(keyPem: string): Promise<string | undefined> {
    const inPlace = await readText(this.#path(FILES.certificate));
    if (fits(inPlace, keyPem)) return inPlace;
    const left = await readText(this.#temporary(FILES.certificate));
    if (fits(left, keyPem)) {
      await rename(this.#temporary(FILES.certificate), this.#path(FILES.certificate));
      await rm(this.#temporary(FILES.key), { force: true });
      return left;
    }
    if (inPlace === undefined) return undefined;
    throw new CertificateError('certificate key mismatch');
  }

  async #headers(): Promise<Headers> {
    return this.#headersIn((await readText(this.#path(FILES.key))) ?? '');
  }

  #headersIn(keyText: string): Headers {
    return decryptHeaders(parsePem(keyText)[0]?.headers ?? {}, this.#unlockKey);
  }

  async #prepare(): Promise<void> {
    const made = await mkdir(this.#directory, { recursive: true, mode: MODES.directory });
    if (made !== undefined) await chmod(this.#directory, MODES.directory);
  }

  #path(file: string): string {
    return join(this.#directory, file);
  }

  #temporary(file: string): string {
    return join(this.#directory, `.${file}`);
  }
}

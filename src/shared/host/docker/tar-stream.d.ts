/** The part of tar-stream that Skein uses. The package's own types do not fit Node's stream functions, and omit nulls. */
declare module 'tar-stream' {
  import type { Readable, Writable } from 'node:stream';

  export type Header = {
    readonly name: string;
    /** `file`, `directory`, `symlink`, `link`, and others; null for one that the package does not know. */
    readonly type: string | null;
    readonly linkname?: string | null;
    readonly size?: number;
    readonly mode?: number;
    readonly uid?: number;
    readonly gid?: number;
    readonly mtime?: Date;
    readonly pax?: Readonly<Record<string, string>>;
  };

  export type Pack = Readable & {
    entry(header: Header): Writable;
    entry(header: Header, content: string | Buffer): Writable;
    finalize(): void;
  };

  export type Extract = Writable & {
    on(
      event: 'entry',
      listener: (header: Header, content: Readable, next: (error?: unknown) => void) => void,
    ): Extract;
  };

  const tar: { pack(): Pack; extract(): Extract };
  export default tar;
}

/**
 * Parses a certificate's subject without Node's legacy certificate object, whose fingerprints and
 * other fields would cost more than a signature check per connection.
 */
import type { X509Certificate } from 'node:crypto';

export type Subject = Readonly<Partial<Record<string, string | readonly string[]>>>;

/** A subject line without escapes, as the cluster's own CA writes them. */
const PLAIN = /^(CN|O|OU)=([\w.-]+)$/;

export function subjectOf(certificate: X509Certificate): Subject {
  const subject: Record<string, string | string[]> = {};
  // Node returns undefined for an empty subject, despite its types.
  const { subject: text }: { readonly subject?: string } = certificate;
  for (const line of text?.split('\n') ?? []) {
    const [, field, name] = PLAIN.exec(line) ?? [];
    if (field === undefined || name === undefined) {
      return { ...certificate.toLegacyObject().subject };
    }
    const before = subject[field];
    subject[field] = before === undefined ? name : [before, name].flat();
  }
  return subject;
}

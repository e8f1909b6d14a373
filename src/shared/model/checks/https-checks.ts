/** Checks of the cluster's HTTPS settings. */
import { goQuote } from '../../kit/go-text.ts';
import {
  CERTIFICATE_LIMITS,
  entryNodesProblem,
  HTTPS_LABELS,
  type HttpsSetting,
  itemsOf,
  proxySubnet,
  TRUSTED_PROXIES_MAX,
} from '../routes/https-settings.ts';
import { invalid, type Problems } from './problem.ts';

function proxiesProblem(text: string): string | undefined {
  const items = itemsOf(text);
  if (items.length > TRUSTED_PROXIES_MAX)
    return `at most ${TRUSTED_PROXIES_MAX} subnets can be trusted`;
  const wrong = items.find((item) => proxySubnet(item) === undefined);
  return (
    wrong && `${goQuote(wrong.slice(0, 80))} is not an IP address or a subnet such as 10.0.0.0/8`
  );
}

function directoryProblem(text: string): string | undefined {
  const url = text.length > 2048 || /[\s\p{C}]/u.test(text) ? null : URL.parse(text);
  return url?.protocol === 'https:' && url.username === '' && url.password === ''
    ? undefined
    : 'expected an https:// URL without a user name or password';
}

function rootsProblem(text: string): string | undefined {
  if (text.length > CERTIFICATE_LIMITS.fileBytes)
    return `the certificates are limited to ${CERTIFICATE_LIMITS.fileBytes} bytes`;
  if (text.includes('PRIVATE KEY')) return 'it contains a private key; give only certificates';
  return text.includes('-----BEGIN CERTIFICATE-----')
    ? undefined
    : 'expected certificates in PEM format';
}

/** What is wrong with a value of each setting. */
export const HTTPS_CHECKS: Readonly<Record<HttpsSetting, (text: string) => string | undefined>> = {
  acmeEmail: (text) =>
    /^[\w.+'=-]{1,64}@[\w.-]{1,253}$/.test(text)
      ? undefined
      : 'expected one email address, such as ops@example.com',
  acmeDirectory: directoryProblem,
  acmeCa: rootsProblem,
  trustedProxies: proxiesProblem,
  requestLog: (text) => (text === 'on' || text === 'off' ? undefined : 'expected on or off'),
  entryNodes: entryNodesProblem,
};

const isSetting = (name: string): name is HttpsSetting => Object.hasOwn(HTTPS_LABELS, name);

export function* httpsProblems(labels: Readonly<Record<string, string>>): Problems {
  for (const setting of Object.keys(HTTPS_LABELS).filter(isSetting)) {
    const text = labels[HTTPS_LABELS[setting]];
    const problem = text === undefined ? undefined : HTTPS_CHECKS[setting](text);
    if (problem !== undefined)
      yield invalid(['annotations', 'labels'], `label ${HTTPS_LABELS[setting]}: ${problem}`);
  }
}

/** `registries`: the cluster's logins, by host. */
import { listRegistryLogins, loginRegistry } from '../../../shared/client/registries.ts';
import { registryHostOf } from '../../../shared/model/images/registries.ts';
import { keys, text } from '../../../shared/stack/source/shapes.ts';
import { loginProblem } from '../../workloads/images/registries/service.ts';
import { loginWarning } from '../present/object-warnings.ts';
import { refuseIf } from './checks.ts';
import { namedObjects } from './named-objects.ts';
import { placeholder, readSecret, reference } from './secrets.ts';

export const registries = namedObjects({
  noun: 'registry',
  keys: keys({ username: text(), password: reference, helper: text() }),
  removal: ['registry', 'logout'],
  normalName: registryHostOf,
  list: listRegistryLogins,
  nameOf: ({ host }) => host,
  // A helper chooses the user name.
  fieldsOf: ({ username, helper }) => ({ username: helper === '' ? username : '', helper }),
  exported: ({ host, helper }, fields) =>
    helper === '' ? { ...fields, password: placeholder('registry', host, 'password') } : fields,
  draft: async ({ name: host, username = '', password, helper = '' }) => {
    const secret = password && (await readSecret(password));
    const request = { host, username, helper, password: secret ? (secret.text ?? 'example') : '' };
    refuseIf(loginProblem(request));
    return {
      fields: { username, helper },
      secrets: [secret],
      resend: secret?.key,
      run: async ({ cluster, err }) => {
        err(loginWarning((await loginRegistry(cluster, request)).unverified));
      },
    };
  },
});

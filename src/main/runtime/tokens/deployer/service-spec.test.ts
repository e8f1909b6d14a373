import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MESSAGES } from '../../../../shared/wire/gen/descriptor.ts';

const PACKAGE = 'docker.swarmkit.v1.';

/** The fields that service-spec.ts was written for. Decide there what a deployer may do with a new one. */
const CLASSIFIED: Readonly<Record<string, string>> = {
  ServiceSpec:
    'annotations task replicated global replicatedJob globalJob update rollback networks endpoint',
  Annotations: 'name labels indices',
  TaskSpec:
    'attachment container generic resources restart placement logDriver networks forceUpdate resourceReferences',
  ReplicatedService: 'replicas',
  GlobalService: '',
  ReplicatedJob: 'maxConcurrent totalCompletions',
  GlobalJob: '',
  UpdateConfig: 'parallelism delay failureAction monitor maxFailureRatio order',
  NetworkAttachmentConfig: 'target aliases addresses driverAttachmentOpts',
  EndpointSpec: 'mode ports',
  IndexEntry: 'key val',
  NetworkAttachmentSpec: 'containerId',
  ContainerSpec:
    'image labels command args hostname env dir user groups privileges init tty openStdin readOnly stopSignal mounts stopGracePeriod pullOptions secrets configs hosts dnsConfig healthcheck isolation pidsLimit sysctls capabilityAdd capabilityDrop ulimits oomScoreAdj',
  GenericRuntimeSpec: 'kind payload',
  ResourceRequirements: 'limits reservations swapBytes memorySwappiness',
  RestartPolicy: 'condition delay maxAttempts window',
  Placement: 'constraints preferences platforms maxReplicas',
  Driver: 'name options',
  ResourceReference: 'resourceId resourceType',
  PortConfig: 'name protocol targetPort publishedPort publishMode',
  Privileges: 'credentialSpec selinuxContext seccomp apparmor noNewPrivileges',
  Mount: 'type source target readonly consistency bindOptions volumeOptions tmpfsOptions',
  'ContainerSpec.PullOptions': 'registryAuth',
  SecretReference: 'secretId secretName file',
  ConfigReference: 'configId configName file runtime',
  'ContainerSpec.DNSConfig': 'nameservers search options',
  HealthConfig: 'test interval timeout retries startPeriod startInterval',
  'ContainerSpec.Ulimit': 'name soft hard',
  Resources: 'nanoCpus memoryBytes generic',
  PlacementPreference: 'spread',
  Platform: 'architecture os',
  'Privileges.CredentialSpec': 'file registry config',
  'Privileges.SELinuxContext': 'disable user role type level',
  'Privileges.SeccompOpts': 'mode profile',
  'Privileges.AppArmorOpts': 'mode',
  'Mount.BindOptions':
    'propagation nonrecursive createmountpoint readonlynonrecursive readonlyforcerecursive',
  'Mount.VolumeOptions': 'nocopy labels driverConfig subpath',
  'Mount.TmpfsOptions': 'sizeBytes mode options',
  FileTarget: 'name uid gid mode',
  RuntimeTarget: '',
  GenericResource: 'namedResourceSpec discreteResourceSpec',
  SpreadOver: 'spreadDescriptor',
  NamedGenericResource: 'kind value',
  DiscreteGenericResource: 'kind value',
};

test("[TOK21] every field of a service's spec is classified", () => {
  const types = new Set([`${PACKAGE}ServiceSpec`]);
  const found: Record<string, string> = {};
  for (const type of types) {
    const rows = MESSAGES[type];
    if (rows === undefined || type.startsWith('google.')) continue;
    found[type.replace(PACKAGE, '')] = rows.map(([, key]) => key).join(' ');
    for (const row of rows) types.add(row[3]);
  }
  assert.deepEqual(found, CLASSIFIED);
});

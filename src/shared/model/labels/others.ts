/** The labels of networks, and those that several kinds of object carry. */
import { label } from './label.ts';

export const OTHERS = {
  detectedAddr: label('com.skein.detected-addr', ['node'], {
    meaning:
      'The value that set-up detected for `com.skein.public-addr`. The address counts as detected only while the two are equal',
  }),
  cluster: label('com.skein.cluster', ['service', 'network', 'secret', 'config', 'mount'], {
    deployer: 'own-stack',
    meaning:
      'The name of the [local cluster](../reference/cluster-file.md#a-local-cluster) whose file owns the object',
  }),
  networkMtu: label('com.skein.network.mtu', ['network driver'], {
    meaning: 'The [MTU](../reference/network-rules.md#mtu) that the leader chose',
  }),
  networkId: label('skein.network.id', ['Docker network'], {
    meaning: "The ID of the cluster's network for which a node has created this bridge",
  }),
  networkNames: label('skein.network.names', ['Docker network'], {
    meaning: "`mesh` if the bridge's containers use Skein's DNS server instead of the engine's",
  }),
  stack: label(
    'com.docker.stack.namespace',
    ['service', 'container', 'network', 'secret', 'config', 'mount'],
    { deployer: 'own-stack', meaning: 'The name of its stack, as in Docker' },
  ),
  stackImage: label('com.docker.stack.image', ['service'], {
    deployer: true,
    meaning: 'The image as its file names it, as in Docker',
  }),
};

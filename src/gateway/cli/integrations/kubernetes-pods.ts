/** The `archipelago kubernetes` commands that the pods of the Helm chart run. */
import { type Command, Option } from 'commander';
import type {
  DevicesPodOptions,
  KubernetesPods,
  MembersPodOptions,
  NodePodOptions,
} from '../../../api/host/kubernetes.ts';
import { addLeaf, type CliSession } from '../leaf.ts';
import { parsePort } from '../options/ports.ts';

const REFERENCE = 'The Helm chart runs this command; see docs/reference/helm-chart.md.';

const required = (flags: string, description: string) => new Option(flags, description).makeOptionMandatory();
const portOption = (flags: string, description: string, port: number) =>
  new Option(flags, description).argParser(parsePort).default(port);
const credentialsOption = () =>
  new Option('--credentials <dir>', 'directory with `token` and `ca.crt` for the Kubernetes API').default(
    '/var/run/secrets/kubernetes.io/serviceaccount',
  );
const driverOption = () => required('--driver <driver>', 'kernel driver of new devices').choices(['nbd', 'fuse']);
const stopSocketOption = () =>
  new Option('--stop-socket <path>', 'socket that delays the stop of the node during a shutdown').default(
    '/run/csi.archipelago/node/stop.sock',
  );
const admissionOptions = (files: string) => [
  required('--address <ip>', 'IP address of this host'),
  new Option('--admission <dir>', `directory with ${files} for the admission`).default('/etc/archipelago/admission'),
  portOption('--admission-port <port>', "port of the admission on the voters' hosts", 7004),
  credentialsOption(),
];

export function addPodCommands(kubernetes: Command, session: CliSession, pods: KubernetesPods): void {
  addNode(kubernetes, session, pods);
  addMembers(kubernetes, session, pods);
  addDevices(kubernetes, session, pods);
  addPrepareHost(kubernetes, session);
  addCheckImages(kubernetes, session);
  addCheckDetached(kubernetes, session);
}

function addNode(kubernetes: Command, session: CliSession, pods: KubernetesPods): void {
  addLeaf<NodePodOptions>(kubernetes, session, {
    usage: 'node',
    summary: "Run this host's node, after creating or joining the cluster if necessary",
    details:
      'Only the first voter creates a cluster, and never over a store that has one. In the mode `pause` it ' +
      'prepares a recovery and starts no node. In the mode `check` it tests this version and the settings, and ' +
      'exits. ' +
      REFERENCE,
    options: [
      required('--host <name>', "name of this host's Node object"),
      required('--voters <hosts>', 'hosts of the voters, separated by commas').argParser((text) => text.split(',')),
      required('--settings <json>', "keys of node.toml; a `listen` of the form :PORT gets this host's address"),
      new Option('--data <dir>', 'state directory').default('/var/lib/archipelago'),
      portOption('--port <port>', 'port of the control process; the data process uses the next', 7001),
      ...admissionOptions('`token` and `ca.crt`'),
      stopSocketOption(),
      new Option('--mode <mode>', 'what to do').choices(['run', 'pause', 'check']).default('run'),
    ],
    examples: ['kubernetes node --host host1 --address 10.0.0.1 --voters host1,host2,host3 --settings "$SETTINGS"'],
    local: true,
    run: ({ options }) => pods.nodePod(options).then(() => null),
  });
}

function addMembers(kubernetes: Command, session: CliSession, pods: KubernetesPods): void {
  addLeaf<MembersPodOptions>(kubernetes, session, {
    usage: 'members',
    summary: 'Invite new hosts, and remove the members of deleted ones',
    details: `A host that is only unreachable keeps its member. ${REFERENCE}`,
    options: [
      required('--account <namespace:name>', "service account of the nodes' pods"),
      ...admissionOptions('`tls.crt` and `tls.key`'),
    ],
    examples: ['kubernetes members --address 10.0.0.1 --account archipelago:archipelago-node'],
    hostOnly: true,
    run: ({ options, api }) => pods.membersPod(options, api).then(() => null),
  });
}

function addDevices(kubernetes: Command, session: CliSession, pods: KubernetesPods): void {
  addLeaf<DevicesPodOptions>(kubernetes, session, {
    usage: 'devices',
    summary: "Run this host's device helpers, and unmount its volumes at a shutdown",
    details: `The CSI driver finds it through ARCHIPELAGO_HELPER_SOCKET. ${REFERENCE}`,
    options: [
      driverOption(),
      required('--node-group <gid>', "group of the node's process"),
      new Option('--helper-socket <path>', 'socket for the CSI driver').default('/run/csi.archipelago/helpers.sock'),
      stopSocketOption(),
    ],
    examples: ['kubernetes devices --driver nbd --node-group 61007'],
    hostOnly: true,
    run: ({ options, api }) => pods.devicesPod(options, api).then(() => null),
  });
}

function addPrepareHost(kubernetes: Command, session: CliSession): void {
  addLeaf<Pick<DevicesPodOptions, 'driver'> & { udevRules: string }>(kubernetes, session, {
    usage: 'prepare-host',
    summary: "Load this host's device driver, and install the udev rule",
    details: `It fails if the kernel lacks the driver, so that the host gets no volumes. ${REFERENCE}`,
    options: [driverOption(), required('--udev-rules <dir>', "the host's directory for udev rules")],
    examples: ['kubernetes prepare-host --driver nbd --udev-rules /run/udev/rules.d'],
    local: true,
    async run({ options: { driver, udevRules } }) {
      const { loadDriver } = await import('../../../integrations/kubernetes/devices/kernel-driver.ts');
      const { installUdevRule } = await import('../../../integrations/kubernetes/devices/udev-rule.ts');
      await loadDriver(driver);
      await installUdevRule(udevRules);
      return { json: { driver }, text: `The host has the device driver '${driver}' and the udev rule.` };
    },
  });
}

function addCheckImages(kubernetes: Command, session: CliSession): void {
  addLeaf<{ namespace: string; daemonSet: string; credentials: string }>(kubernetes, session, {
    usage: 'check-images',
    summary: 'Wait until every host has pulled the new images',
    details: `It makes \`helm upgrade\` and \`helm rollback\` refuse before they stop a node. ${REFERENCE}`,
    options: [
      required('--namespace <name>', 'namespace of the release'),
      required('--daemon-set <name>', 'DaemonSet that pulls the images'),
      credentialsOption(),
    ],
    examples: ['kubernetes check-images --namespace archipelago --daemon-set archipelago-pull'],
    local: true,
    async run({ options, clock }) {
      const { KubernetesApi } = await import('../../../integrations/kubernetes/api.ts');
      const { waitForImages } = await import('../../../integrations/kubernetes/pre-pull.ts');
      const kubernetes = new KubernetesApi(options.credentials);
      const report = (line: string) => process.stderr.write(`${line}\n`);
      const hosts = await waitForImages({ ...options, kubernetes, clock, report });
      const lines = hosts.map(({ host, state, detail }) => `${host}: ${state}, because ${detail}`);
      return { json: { hosts }, text: lines.join('\n') };
    },
  });
}

function addCheckDetached(kubernetes: Command, session: CliSession): void {
  addLeaf<{ credentials: string }>(kubernetes, session, {
    usage: 'check-detached',
    summary: 'Fail while Kubernetes has a volume attached',
    details: `It makes \`helm uninstall\` refuse. ${REFERENCE}`,
    options: [credentialsOption()],
    examples: ['kubernetes check-detached'],
    local: true,
    async run({ options }) {
      const { KubernetesApi } = await import('../../../integrations/kubernetes/api.ts');
      const { refuseAttached } = await import('../../../integrations/csi/attachments.ts');
      await refuseAttached(new KubernetesApi(options.credentials));
      return { json: { attached: 0 }, text: 'No volume is attached.' };
    },
  });
}

/** `archipelago openstack …` */
import { type Command, Option } from 'commander';
import { ArchipelagoError } from '../../../base/index.ts';
import { formatSettings } from '../../../integrations/openstack/ini.ts';
import { type Deployment, SERVICES, type Service, settingsOf } from '../../../integrations/openstack/settings.ts';
import { addGroup, addLeaf, type CliSession, type CommandContext } from '../leaf.ts';
import { repeatable } from '../options/repeated-options.ts';

interface ConfigOptions {
  bucket: string;
  user: string;
  api?: string[];
  gateway?: string[];
}

/** These need no quoting in a shell or in oslo.config, which splits lists at commas and substitutes `$`. */
const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]*$/;
const URL_FORM = /^https?:\/\/[^\s,$@]+$/;

const invalid = (message: string, hint: string) => new ArchipelagoError('invalid-argument', message, { hint });

export function addOpenStackCommands(program: Command, session: CliSession): void {
  const openstack = addGroup(program, 'openstack', 'Set up Cinder, Nova and Glance');
  addLeaf<ConfigOptions>(openstack, session, {
    usage: 'config [service]',
    summary: 'Print the settings for cinder, nova or glance, or for all three',
    details:
      'The command changes nothing, and prints no secret. Its comments name the remaining steps. After you have ' +
      'applied the settings, `doctor` checks them on that host.',
    options: [
      new Option('--bucket <path>', "the bucket of Glance's images, as /ACCOUNT/BUCKET").default('/glance/images'),
      new Option('--user <name>', "Glance's user in that account").default('admin'),
      repeatable('--api <url>', "admin API for Cinder (default: the node's admin port, or else its socket)"),
      repeatable('--gateway <url>', "object gateway for Glance (default: the node's)"),
    ],
    examples: [
      'openstack config',
      'openstack config cinder --api https://n1.example.org:7003 --api https://n2.example.org:7003',
      'openstack config glance --json',
    ],
    async run(call) {
      const services = parseServices(call.args[0]);
      const deployment = { ...parseStore(call.options), ...(await findAddresses(call, services)) };
      const settings = services.map((service) => [service, settingsOf(service, deployment)] as const);
      return {
        json: Object.fromEntries(settings),
        text: settings.map(([, each]) => formatSettings(each)).join('\n\n'),
      };
    },
  });
}

function parseServices(name: string | undefined): readonly Service[] {
  if (name === undefined) return SERVICES;
  const service = SERVICES.find((each) => each === name);
  if (service === undefined) throw invalid(`there are no settings for '${name}'`, `name one of ${SERVICES.join(', ')}`);
  return [service];
}

function parseStore({ bucket: path, user }: ConfigOptions): Pick<Deployment, 'account' | 'user' | 'bucket'> {
  const [, account = '', bucket = ''] = /^\/?([^/]+)\/([^/]+)$/.exec(path) ?? [];
  const hint = 'names consist of A-Z a-z 0-9 . _ -';
  if (!NAME.test(account) || !NAME.test(bucket)) throw invalid(`--bucket '${path}' is not /ACCOUNT/BUCKET`, hint);
  if (!NAME.test(user)) throw invalid(`--user '${user}' is not the name of a user`, hint);
  return { account, user, bucket };
}

/** Contacts a node only for an address that the services need and the options lack. */
async function findAddresses(
  { options: { api = [], gateway: gateways = [] }, client }: CommandContext<ConfigOptions>,
  services: readonly Service[],
): Promise<Pick<Deployment, 'api' | 'gateways'>> {
  const malformed = [...api, ...gateways].find((url) => !URL_FORM.test(url) || !URL.canParse(url));
  if (malformed !== undefined)
    throw invalid(`'${malformed}' is not one URL without credentials`, 'for example https://n1.example.org:7003');
  const lacksApi = services.includes('cinder') && api.length === 0;
  const lacksGateway = services.includes('glance') && gateways.length === 0;
  if (!lacksApi && !lacksGateway) return { api, gateways };
  const node = await client();
  const { urls, nodes } = await node.request('diagnostics');
  // A port that serves only readers would refuse Cinder's token.
  const adminUrl = nodes.some(({ unprotectedAdminUrl }) => unprotectedAdminUrl === urls.admin) ? null : urls.admin;
  if (lacksGateway && urls.gateway === null)
    throw invalid('this node runs no object gateway, which Glance needs', 'name one with --gateway URL');
  return {
    api: lacksApi ? [node.isRemote ? node.address : (adminUrl ?? node.address)] : api,
    gateways: lacksGateway ? [urls.gateway!] : gateways,
  };
}

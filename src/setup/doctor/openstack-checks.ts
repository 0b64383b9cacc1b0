/** Checks of the settings of Cinder, Nova and Glance on this host. They apply only where a file names our drivers. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { getCACertificates } from 'node:tls';
import { AdminClient } from '../../api/client/client.ts';
import { remoteEndpoint } from '../../api/client/remote.ts';
import type { Finding } from '../../api/host/doctor.ts';
import { hasRole } from '../../api/roles.ts';
import { ArchipelagoError, type Clock, FEATURES, isSystemError, pathExists, supports } from '../../base/index.ts';
import { NBD_ALIAS } from '../../daemon/nbd-alias.ts';
import { isTrue, parseIni, parseList } from '../../integrations/openstack/ini.ts';
import {
  BACKUP_MODULE,
  COMPUTE_DRIVER,
  CONFIG_FILES,
  isSocketPath,
  SERVICES,
  type Sections,
  type Service,
  STORE_TYPE,
  VOLUME_DRIVER,
} from '../../integrations/openstack/settings.ts';
import { readConfigFile } from './config-files.ts';
import { error, note, octal, sentence, warning } from './findings.ts';
import { isClosedTo } from './socket-checks.ts';

const RESPONSE_TIMEOUT_MS = 10_000;
const CHECK = 'openstack';
const NO_VOLUMES = 'Cinder cannot manage volumes.';
const NO_IMAGES = 'Glance cannot store or serve images.';
const NO_CLONES = 'Cinder cannot clone images.';

type Options = Readonly<Record<string, string | undefined>>;

interface Host {
  readonly etc: string;
  /** The NBD socket that the drivers use by default. */
  readonly nbdSocket: string;
  /** The usual names of the users that connect to it. */
  readonly users: Readonly<Record<'cinder' | 'qemu', readonly string[]>>;
}

const THIS_HOST: Host = {
  etc: '/etc',
  nbdSocket: NBD_ALIAS,
  users: { cinder: ['cinder'], qemu: ['libvirt-qemu', 'qemu'] },
};

const seeConfig = (service: Service) => `Compare the settings with \`archipelago openstack config ${service}\`.`;

export async function checkOpenStack(clock: Clock, host = THIS_HOST): Promise<Finding[]> {
  const findings: Finding[] = [];
  const files = { cinder: [], nova: [], glance: [] } as Record<Service, string[]>;
  for (const service of SERVICES) {
    try {
      files[service] = readFiles(host.etc, service);
    } catch (cause) {
      // `pathExists` wraps the error of a directory that this user cannot enter.
      if (!isSystemError(cause instanceof ArchipelagoError ? cause.cause : cause, 'EACCES')) throw cause;
      // A note, because the node's user may run `doctor` too.
      const finding = `The settings in ${join(host.etc, service)} were not checked.`;
      findings.push(note(CHECK, finding, 'This user cannot read them.', 'Run this as root.'));
    }
  }
  const [cinder, glance] = [files.cinder, files.glance].map(merge) as [Sections, Sections];
  const backends = Object.keys(cinder).filter((name) => cinder[name]!['volume_driver'] === VOLUME_DRIVER);
  const stores = storesOf(glance, STORE_TYPE);
  for (const name of backends) findings.push(...(await checkBackend(cinder, name, host, clock)));
  for (const name of stores) findings.push(...checkStore(name, glance[name.toLowerCase()] ?? {}));
  if (stores.length > 0) findings.push(...checkFormerStores(glance));
  if (backends.length > 0) findings.push(...checkBackupDriver(cinder));
  if (backends.length + stores.length > 0) findings.push(...checkLocations(glance));
  return [...findings, ...checkNova(files.nova, host)];
}

/** Returns the texts in the order in which the service applies them: its files, and then their `.d` directories. */
function readFiles(etc: string, service: Service): string[] {
  const files = CONFIG_FILES[service].map((name) => join(etc, name));
  const directories = files.map((file) => `${file}.d`).filter((path) => pathExists(path));
  const further = directories.flatMap((directory) =>
    readdirSync(directory)
      .filter((name) => name.endsWith('.conf'))
      .sort()
      .map((name) => join(directory, name)),
  );
  return [...files, ...further].filter((path) => pathExists(path)).map(readConfigFile);
}

const merge = (texts: readonly string[]): Sections => parseIni(texts.join('\n\n'));

/** Returns the names of Glance's enabled stores of one type. */
function storesOf(glance: Sections, type: string): string[] {
  const pairs = parseList(glance['DEFAULT']?.['enabled_backends']).map((pair) => pair.split(/\s*:\s*/));
  return pairs.flatMap(([name, each]) => (each === type ? [name!] : []));
}

async function checkBackend(cinder: Sections, name: string, host: Host, clock: Clock): Promise<Finding[]> {
  const subject = `Cinder's backend [${name}]`;
  if (!parseList(cinder['DEFAULT']?.['enabled_backends']).some((each) => each.toLowerCase() === name))
    return [warning(CHECK, `${subject} is not in enabled_backends.`, 'Cinder does not start it.', seeConfig('cinder'))];
  const options: Options = { ...cinder['backend_defaults'], ...cinder[name] };
  const addresses = parseList(options['archipelago_api']);
  if (addresses.length === 0)
    return [error(CHECK, `${subject} lacks archipelago_api.`, NO_VOLUMES, seeConfig('cinder'))];
  const findings = checkNbdSocket(subject, options['archipelago_nbd_socket'] ?? host.nbdSocket, host.users.cinder);
  if (!options['archipelago_image_bucket']) {
    const reason = 'Cinder downloads and copies the image for each volume.';
    findings.push(note(CHECK, `${subject} lacks archipelago_image_bucket.`, reason, seeConfig('cinder')));
  }
  if (!addresses.every(isSocketPath))
    findings.push(...checkSecret('cinder', subject, options, 'archipelago_token_file'));
  if (!addresses.every(isSocketPath) && !exists(options['archipelago_token_file'])) return findings;
  const isActiveActive = Boolean(cinder['DEFAULT']?.['cluster']);
  const results = await Promise.all(
    addresses.map((address) => checkApi(subject, address, options, isActiveActive, clock)),
  );
  // The nodes agree on the token and the level.
  return [...findings, ...new Map(results.flat().map((each) => [each.finding, each])).values()];
}

/** Connects as the driver does, with its token and the authorities of the system. */
async function checkApi(
  subject: string,
  address: string,
  options: Options,
  isActiveActive: boolean,
  clock: Clock,
): Promise<Finding[]> {
  const findings: Finding[] = [];
  const env = {
    ARCHIPELAGO_URL: address,
    ARCHIPELAGO_TOKEN_FILE: options['archipelago_token_file'],
    ARCHIPELAGO_CA_FILE: options['archipelago_ca_file'],
  };
  const warn = () =>
    findings.push(warning(CHECK, `${subject} uses ${address}.`, 'Its token is sent in clear text.', 'Use https://.'));
  try {
    const endpoint = isSocketPath(address) ? address : remoteEndpoint(env, clock, warn, getCACertificates('system'));
    const { request } = new AdminClient(endpoint, clock, { timeoutMs: RESPONSE_TIMEOUT_MS });
    const [{ role, buckets = [], mayPublish }, { level }] = await Promise.all([
      request('whoAmI'),
      request('clusterStatus'),
    ]);
    const bucket = options['archipelago_image_bucket']?.replace(/^\/?(?=.)/, '/');
    const publishes = isTrue(options['archipelago_image_locations']);
    const flags = bucket ? ` --bucket ${bucket}${publishes ? ' --publish' : ''}` : '';
    const create = `Replace it: \`archipelago token create NAME --role operator${flags}\`.`;
    if (isActiveActive && !supports(level, 'conditionalClose')) {
      const finding = `${subject} needs feature level ${FEATURES.conditionalClose}, but the cluster is at ${level}.`;
      findings.push(
        error(CHECK, finding, NO_VOLUMES, 'Upgrade all nodes, and run `archipelago cluster upgrade --finish`.'),
      );
    } else if (!hasRole(role, 'operator')) {
      findings.push(error(CHECK, `The token of ${subject} has the role ${role}.`, NO_VOLUMES, create));
    } else if (role === 'operator' && bucket && !buckets.includes(bucket)) {
      findings.push(error(CHECK, `The token of ${subject} has no right to the bucket ${bucket}.`, NO_CLONES, create));
    } else if (role === 'operator' && bucket && publishes && !mayPublish) {
      const finding = `${subject} has archipelago_image_locations, but its token lacks --publish.`;
      findings.push(warning(CHECK, finding, 'Cinder copies each volume that becomes an image.', create));
    }
    if (bucket && (await request('diagnostics')).urls.gateway === null) {
      const finding = `${subject} uses ${address}, whose node has no object gateway.`;
      const remedy = 'Set `listen` in `[objects]` of its node.toml, and restart it. A loopback address is enough.';
      findings.push(error(CHECK, finding, 'Cinder cannot clone images through that node.', remedy));
    }
  } catch (cause) {
    const { message } = ArchipelagoError.from(cause, 'the request failed');
    const remedy = 'Start that node, or correct archipelago_api, archipelago_token_file and archipelago_ca_file.';
    // The URL may have credentials, which the client refuses.
    findings.push(
      error(CHECK, `${subject} cannot use ${address.replace(/\/\/.*@/, '//')}.`, sentence(message), remedy),
    );
  }
  return findings;
}

/** Only the package's own classes register the connector with which cinder-backup reads a volume. */
function checkBackupDriver(cinder: Sections): Finding[] {
  const driver = cinder['DEFAULT']?.['backup_driver'];
  if (!driver || driver.startsWith(`${BACKUP_MODULE}.`)) return [];
  const remedy = `Set it to the class of the same name in ${BACKUP_MODULE}.`;
  return [warning(CHECK, `Cinder's backup_driver is ${driver}.`, 'cinder-backup cannot attach our volumes.', remedy)];
}

function checkNova(texts: readonly string[], host: Host): Finding[] {
  const drivers = texts.flatMap((text) => parseIni(text)['DEFAULT']?.['compute_driver'] ?? []);
  if (!drivers.includes(COMPUTE_DRIVER)) return [];
  if (drivers.at(-1) === COMPUTE_DRIVER) return checkNbdSocket('Nova', host.nbdSocket, host.users.qemu);
  const finding = `A later file of Nova overrides compute_driver with ${drivers.at(-1)}.`;
  return [error(CHECK, finding, 'Nova cannot attach our volumes.', `Set it to ${COMPUTE_DRIVER} there too.`)];
}

function checkStore(name: string, options: Options): Finding[] {
  const subject = `Glance's store [${name}]`;
  const missing = ['archipelago_store_url', 'archipelago_store_user'].filter((key) => !options[key]);
  return [
    ...missing.map((key) => error(CHECK, `${subject} lacks ${key}.`, NO_IMAGES, seeConfig('glance'))),
    ...checkSecret('glance', subject, options, 'archipelago_store_key_file'),
  ];
}

/** With `enabled_backends`, Glance ignores the stores of `[glance_store]`, although it still lists their images. */
function checkFormerStores(glance: Sections): Finding[] {
  const { stores, filesystem_store_datadir: directory } = glance['glance_store'] ?? {};
  const types = parseList(stores).filter((type) => type !== 'file' && type !== 'http');
  if (exists(directory) && mayHaveFiles(directory)) types.push('file');
  return types
    .filter((type) => storesOf(glance, type).length === 0)
    .map((type) =>
      warning(
        CHECK,
        `Glance's former ${type} store is not in enabled_backends.`,
        'Glance cannot serve the images in it.',
        `Add old:${type} to enabled_backends, and copy the store's options from [glance_store] to [old].`,
      ),
    );
}

function mayHaveFiles(directory: string): boolean {
  try {
    return readdirSync(directory).length > 0;
  } catch {
    return true;
  }
}

/** Cloning needs no location, because Cinder derives the object's name from the image's id. */
function checkLocations(glance: Sections): Finding[] {
  const hasS3 = storesOf(glance, 's3').length > 0 || parseList(glance['glance_store']?.['stores']).includes('s3');
  const secrets = hasS3 ? 'those of an S3 store contain its secret key' : 'those of some stores contain credentials';
  const reason = `Tenants who reach this Glance endpoint can read the locations of images, and ${secrets}.`;
  const remedy = `If tenants can reach it, switch the option off${hasS3 ? ', and replace the S3 key' : ''}.`;
  const texts = {
    show_image_direct_url: [reason, remedy],
    show_multiple_locations: [
      `${reason} They can also add a location that names another tenant's image.`,
      `${remedy} For Cinder's archipelago_image_locations, keep it only on an endpoint that tenants cannot reach.`,
    ],
  } as const;
  return Object.entries(texts)
    .filter(([key]) => isTrue(glance['DEFAULT']?.[key]))
    .map(([key, [why, what]]) => (hasS3 ? error : warning)(CHECK, `Glance's ${key} is on.`, why, what));
}

const exists = (path: string | undefined): path is string => Boolean(path) && pathExists(path!);

function checkSecret(service: Service, subject: string, options: Options, key: string): Finding[] {
  const path = options[key];
  if (!exists(path)) {
    const finding = options[key] ? `The file ${options[key]} of ${subject} is missing.` : `${subject} lacks ${key}.`;
    return [error(CHECK, finding, service === 'glance' ? NO_IMAGES : NO_VOLUMES, seeConfig(service))];
  }
  const { mode } = statSync(path);
  if ((mode & 0o004) === 0) return [];
  const remedy = `Give it to the user ${service} with mode 0600, and replace the secret.`;
  return [
    warning(CHECK, `${path} has the mode ${octal(mode)}.`, 'All users of this host can read its secret.', remedy),
  ];
}

function checkNbdSocket(subject: string, path: string, users: readonly string[]): Finding[] {
  if (!statSync(path, { throwIfNoEntry: false })?.isSocket()) {
    const remedy = 'Run a node on this host as a service. Its NBD socket must have the same path on all hosts.';
    return [error(CHECK, `${subject} finds no NBD socket at ${path}.`, 'This host cannot attach volumes.', remedy)];
  }
  // A warning, because a unit or qemu.conf can name another user or further groups.
  return users
    .filter((user) => isClosedTo(path, user))
    .map((user) =>
      warning(
        CHECK,
        `The user ${user} cannot connect to the NBD socket ${path}.`,
        `${subject} cannot attach volumes as that user.`,
        'Add the user to the group of the socket, and let that group enter its directory. ' +
          'See "Socket access" in docs/guides/security.md.',
      ),
    );
}

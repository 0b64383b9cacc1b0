/** Resolves the settings of an S3 client: first from AWS_*, then the credentials file, then the configuration file. */
import { homedir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { ArchipelagoError, isSystemError, readSmallInput, systemErrorName } from '../../../base/index.ts';
import { ProfileFile } from './profiles.ts';

const DEFAULT_REGION = 'us-east-1';

export interface S3Settings {
  /** Undefined for AWS. */
  readonly endpoint: string | undefined;
  readonly region: string;
  /** Undefined if the SDK must find them: in the environment, or through a role, a helper program or SSO. */
  readonly credentials: { accessKeyId: string; secretAccessKey: string; sessionToken?: string } | undefined;
  readonly addressingStyle: 'auto' | 'path' | 'virtual';
  /** The path of a PEM file. */
  readonly caBundle: string | undefined;
}

type Environment = NodeJS.ProcessEnv;

interface Sources {
  readonly env: Environment;
  readonly profile: string;
  /** The credentials file and the configuration file. */
  readonly files: readonly [ProfileFile, ProfileFile];
}

export async function resolveSettings(env: Environment): Promise<S3Settings> {
  const profile = env['AWS_PROFILE'] || 'default';
  const files = await Promise.all([
    loadFile(env, 'AWS_SHARED_CREDENTIALS_FILE', 'credentials'),
    loadFile(env, 'AWS_CONFIG_FILE', 'config'),
  ]);
  const sources = { env, profile, files };
  const addressingStyle = lookUp(sources, 'addressing_style')?.toLowerCase() ?? 'auto';
  if (addressingStyle !== 'auto' && addressingStyle !== 'path' && addressingStyle !== 'virtual')
    throw new ArchipelagoError('invalid-argument', 'the S3 setting addressing_style must be auto, path or virtual');
  const region = env['AWS_REGION'] || lookUp(sources, 'region') || env['AWS_DEFAULT_REGION'] || DEFAULT_REGION;
  if (!/^[\w.*-]+$/.test(region))
    throw new ArchipelagoError('invalid-argument', 'the S3 region must be a name such as us-east-1');
  refuseMissingProfile(sources);
  const caBundle = env['AWS_CA_BUNDLE'] || findCaBundle(sources);
  return { endpoint: findEndpoint(sources), region, credentials: findKeys(sources), addressingStyle, caBundle };
}

const lookUp = ({ files, profile }: Sources, key: string) => files[0].get(profile, key) ?? files[1].get(profile, key);
const endpointIn = (env: Environment) => env['AWS_ENDPOINT_URL_S3'] || env['AWS_ENDPOINT_URL'];
/** The SDK prefers a profile that is selected by name. */
const hasKeys = (env: Environment) => env['AWS_ACCESS_KEY_ID'] && env['AWS_SECRET_ACCESS_KEY'] && !env['AWS_PROFILE'];
const expandHome = (env: Environment, path: string) =>
  path.startsWith('~/') ? join(env['HOME'] || homedir(), path.slice(2)) : path;

async function loadFile(env: Environment, variable: string, name: string): Promise<ProfileFile> {
  const path = expandHome(env, env[variable] || `~/.aws/${name}`);
  const content = await readSmallInput(path, { what: path }).catch((error: unknown) => {
    if (error instanceof ArchipelagoError) throw error;
    // A confined service cannot read its home directory.
    if (isSystemError(error, 'ENOENT') || !env[variable] || (hasKeys(env) && endpointIn(env))) return Buffer.alloc(0);
    throw new ArchipelagoError('invalid-argument', `cannot read ${path} (${systemErrorName(error)})`, {
      hint: `it must be a file that uid ${process.getuid?.()} can read`,
    });
  });
  return new ProfileFile(path, content);
}

/** A file that was named, but has only other profiles, must not be replaced by defaults. */
function refuseMissingProfile({ env, profile, files: [file, config] }: Sources): void {
  if (!env['AWS_SHARED_CREDENTIALS_FILE'] || file.has(profile) || file.sectionNames.length === 0) return;
  const namesServer = file.sectionNames.some((name) => file.get(name, 'endpoint_url'));
  const fallsBackToAws = namesServer && !endpointIn(env) && !config.get(profile, 'endpoint_url');
  if (config.get(profile, 'source_profile') || (!fallsBackToAws && (hasKeys(env) || config.has(profile)))) return;
  throw new ArchipelagoError('invalid-argument', `${file.path} has no section [${profile}]`, {
    hint: 'rename the section with the S3 settings, or select it with AWS_PROFILE',
  });
}

function findEndpoint(sources: Sources): string | undefined {
  const { env, profile, files } = sources;
  const key = 'ignore_configured_endpoint_urls';
  // The configuration file must not send the backups for the server in the credentials file to AWS.
  const namesServer = files[0].get(profile, 'endpoint_url') ?? files[0].get(profile, 'services');
  const ignores = namesServer ? files[0].get(profile, key) : lookUp(sources, key);
  if ((env['AWS_IGNORE_CONFIGURED_ENDPOINT_URLS'] ?? ignores) === 'true') return undefined;
  if (endpointIn(env)) return checkEndpoint(endpointIn(env)!, 'the environment');
  for (const file of files) {
    const services = file.get(profile, 'services');
    const section = `services ${services}`;
    const endpoint = lookUp({ ...sources, profile: section }, 'endpoint_url') ?? file.get(profile, 'endpoint_url');
    if (endpoint !== undefined) return checkEndpoint(endpoint, file.path);
    if (services !== undefined && !files.some((each) => each.has(section)))
      throw new ArchipelagoError('invalid-argument', `the services section that ${file.path} names does not exist`);
    file.refuseMistypedEndpoint(profile, file === files[0] && Boolean(env['AWS_SHARED_CREDENTIALS_FILE']));
  }
  return undefined;
}

function checkEndpoint(endpoint: string, source: string): string {
  if (/^https?:\/\/[^@?#]+$/i.test(endpoint) && URL.canParse(endpoint)) return new URL(endpoint).href;
  const message = `the S3 endpoint in ${source} must be an HTTP or HTTPS URL without credentials`;
  throw new ArchipelagoError('invalid-argument', message, { hint: 'write it like https://s3.example.com:9000' });
}

function findKeys(sources: Sources): S3Settings['credentials'] {
  const { env, profile, files } = sources;
  if (hasKeys(env) || lookUp(sources, 'role_arn') !== undefined) return undefined;
  const [accessKeyId, secretAccessKey] = [lookUp(sources, 'access_key_id'), lookUp(sources, 'secret_access_key')];
  if (accessKeyId === undefined || secretAccessKey === undefined) return undefined;
  // A token belongs to its key.
  const sessionToken = files.find((file) => file.get(profile, 'access_key_id'))!.get(profile, 'session_token');
  return { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) };
}

function findCaBundle({ env, profile, files }: Sources): string | undefined {
  const file = files.find((each) => each.get(profile, 'ca_bundle'));
  return file && resolve(dirname(file.path), expandHome(env, file.get(profile, 'ca_bundle')!));
}

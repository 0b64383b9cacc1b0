/** The settings with which Cinder, Nova and Glance use the drivers of the Python package. */

export const SERVICES = ['cinder', 'nova', 'glance'] as const;

export type Service = (typeof SERVICES)[number];

/** The values of options, by section. */
export type Sections = Record<string, Record<string, string>>;

export const VOLUME_DRIVER = 'archipelago_openstack.cinder.ArchipelagoDriver';
export const BACKUP_MODULE = 'cinder.backup.drivers.archipelago';
export const COMPUTE_DRIVER = 'archipelago.LibvirtDriver';
/** The type of Glance's store. It is also the suggested name of the backends. */
export const STORE_TYPE = 'archipelago';

/** The files of each service, relative to /etc. A later one overrides an earlier one. */
export const CONFIG_FILES: Readonly<Record<Service, readonly [string, ...string[]]>> = {
  cinder: ['cinder/cinder.conf'],
  nova: ['nova/nova.conf', 'nova/nova-compute.conf'],
  glance: ['glance/glance-api.conf'],
};

export interface Deployment {
  /** URLs of the admin API, or the path of one admin socket. */
  readonly api: readonly string[];
  /** URLs of object gateways. */
  readonly gateways: readonly string[];
  readonly account: string;
  readonly user: string;
  readonly bucket: string;
}

export interface ServiceSettings {
  readonly file: string;
  /** What the operator must do besides setting the options. */
  readonly notes: readonly string[];
  readonly sections: Sections;
}

export const isSocketPath = (address: string) => address.startsWith('/');

const SETTINGS: Readonly<Record<Service, (deployment: Deployment) => Omit<ServiceSettings, 'file'>>> = {
  cinder({ api, account, bucket }) {
    const tokenFile = '/etc/cinder/archipelago.token';
    const needsToken = !api.every(isSocketPath);
    const access = needsToken
      ? [
          `Write a token to ${tokenFile}, which only Cinder's user may read:`,
          `  archipelago token create cinder --role operator --bucket /${account}/${bucket}`,
          'Add --publish only if you set archipelago_image_locations.',
        ]
      : ['The admin socket gives Cinder the role admin. To use a token instead, set http.listen and http.cert.'];
    return {
      notes: [
        ...access,
        `If Cinder has other backends, add ${STORE_TYPE} to enabled_backends instead of replacing them.`,
        `For cinder-backup, set backup_driver to a class of ${BACKUP_MODULE}, such as S3BackupDriver.`,
      ],
      sections: {
        DEFAULT: { enabled_backends: STORE_TYPE },
        [STORE_TYPE]: {
          volume_driver: VOLUME_DRIVER,
          volume_backend_name: STORE_TYPE,
          archipelago_api: api.join(','),
          ...(needsToken && { archipelago_token_file: tokenFile }),
          archipelago_image_bucket: `${account}/${bucket}`,
        },
      },
    };
  },
  nova: () => ({
    notes: [
      'Set this on each compute host, and in nova-compute.conf instead if that file sets compute_driver.',
      "The host must run a node, and QEMU's user must be in the group nbd.group of its node.toml.",
    ],
    sections: { DEFAULT: { compute_driver: COMPUTE_DRIVER } },
  }),
  glance({ gateways, account, user, bucket }) {
    const keyFile = '/etc/glance/archipelago.key';
    return {
      notes: [
        `Write the key of ${account}:${user} to ${keyFile}, which only Glance's user may read.`,
        `If Glance has other stores, add ${STORE_TYPE}:${STORE_TYPE} to enabled_backends instead of replacing them.`,
        'A store in [glance_store] stays readable only if you add it too, as old:TYPE, with its options in [old].',
      ],
      sections: {
        DEFAULT: { enabled_backends: `${STORE_TYPE}:${STORE_TYPE}`, show_image_direct_url: 'false' },
        glance_store: { default_backend: STORE_TYPE },
        [STORE_TYPE]: {
          archipelago_store_url: gateways.join(','),
          archipelago_store_user: `${account}:${user}`,
          archipelago_store_key_file: keyFile,
          archipelago_store_bucket: bucket,
        },
      },
    };
  },
};

export function settingsOf(service: Service, deployment: Deployment): ServiceSettings {
  return { file: `/etc/${CONFIG_FILES[service][0]}`, ...SETTINGS[service](deployment) };
}

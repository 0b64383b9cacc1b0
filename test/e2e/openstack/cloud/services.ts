/** Scripts that set up Debian's OpenStack without Archipelago: a controller at 10.0.0.1, and compute hosts. */

export const PASSWORD = 'password';
export const KEYSTONE_URL = 'http://10.0.0.1:5000/v3';

const LOGIN = {
  auth_type: 'password',
  auth_url: KEYSTONE_URL,
  username: 'admin',
  password: PASSWORD,
  project_name: 'admin',
  user_domain_name: 'Default',
  project_domain_name: 'Default',
  region_name: 'one',
};

/** Gives `openstack` and `cinder` the admin's credentials. */
export const AS_ADMIN = Object.entries(LOGIN)
  .map(([name, value]) => `export OS_${name.toUpperCase()}=${value}`)
  .join('\n');

const ENDPOINTS = {
  image: '9292',
  volumev3: '8776/v3',
  'block-storage': '8776/v3',
  compute: '8774/v2.1',
  placement: '8778',
  network: '9696',
};

type Sections = Record<string, Record<string, string | number | boolean>>;

/** A later value overrides an earlier one, also in a repeated section. */
export function appendSettings(file: string, ...parts: readonly Sections[]): string {
  const lines = parts
    .flatMap((sections) => Object.entries(sections))
    .flatMap(([name, options]) => [`[${name}]`, ...Object.entries(options).map((pair) => pair.join(' = '))]);
  return `cat >>${file} <<'END'\n${lines.join('\n')}\nEND`;
}

export const RBD_BACKEND = {
  volume_driver: 'cinder.volume.drivers.rbd.RBDDriver',
  rbd_ceph_conf: '/etc/ceph/ceph.conf',
  rbd_pool: 'volumes',
  rbd_user: 'admin',
};

/** Can be repeated. */
export const CREATE_RBD_POOLS = `
  grep -A 1 -F '[client.admin]' /ceph/keyring >/etc/ceph/ceph.client.admin.keyring
  for pool in images volumes; do ceph osd pool create $pool 16; rbd pool init $pool; done`;

const databaseUrl = (name: string) => `mysql+pymysql://openstack:${PASSWORD}@127.0.0.1/${name}`;
const database = (name: string) => ({ connection: databaseUrl(name), max_pool_size: 20 });

/** The long timeouts are for a machine with two cores. */
const COMMON: Sections = {
  DEFAULT: {
    transport_url: `rabbit://openstack:${PASSWORD}@10.0.0.1`,
    rpc_response_timeout: 90,
    service_down_time: 600,
  },
  oslo_messaging_rabbit: { heartbeat_timeout_threshold: 0, rabbit_quorum_queue: false },
  keystone_authtoken: {
    ...LOGIN,
    interface: 'public',
    service_token_roles: 'admin',
    www_authenticate_uri: KEYSTONE_URL,
  },
  service_user: { ...LOGIN, send_service_user_token: true },
};

/** The default of the privileged helpers includes CAP_NET_ADMIN, which a test host lacks. */
const PRIVILEGES = { capabilities: 'CAP_CHOWN,CAP_DAC_OVERRIDE,CAP_DAC_READ_SEARCH,CAP_FOWNER,CAP_SYS_ADMIN' };

const novaSettings = (address: string) =>
  appendSettings('/etc/nova/nova.conf', COMMON, {
    DEFAULT: { my_ip: address, compute_monitors: '', reserved_host_memory_mb: 0 },
    conductor: { workers: 1 },
    scheduler: { workers: 1 },
    quota: { instances: -1, cores: -1 },
    vnc: { enabled: false },
    spice: { enabled: false },
    nova_sys_admin: PRIVILEGES,
    placement: LOGIN,
    neutron: { ...LOGIN, service_name: 'network', service_metadata_proxy: false },
    cinder: { ...LOGIN, os_region_name: 'one' },
  });

const START_DATABASE_AND_BUS = `
  echo 'SERVER_ADDITIONAL_ERL_ARGS="+S 1 +sbwt none +sbwtdcpu none +sbwtdio none"' >>/etc/rabbitmq/rabbitmq-env.conf
  printf '[mariadbd]\\nmax_connections=1000\\ninnodb_use_native_aio=0\\ninnodb_flush_log_at_trx_commit=0\\n' >/etc/mysql/mariadb.conf.d/99-test.cnf
  systemctl start mariadb rabbitmq-server memcached
  rabbitmqctl add_user openstack ${PASSWORD}
  rabbitmqctl set_permissions openstack '.*' '.*' '.*'
  for name in keystone glance placement cinder nova nova_api nova_cell0; do
    mariadb -e "create database $name character set utf8;
      grant all on $name.* to openstack@localhost identified by '${PASSWORD}'"
  done`;

const CONFIGURE = [
  `sed -i -E 's/^processes *=.*/processes = 1/' /etc/*/*-uwsgi.ini`,
  // A process of Nova's API serves one request at a time.
  `sed -i 's/^processes = 1/processes = 4/' /etc/nova/nova-api-uwsgi.ini`,
  appendSettings('/etc/keystone/keystone.conf', {
    database: database('keystone'),
    cache: { enabled: true, backend: 'dogpile.cache.memcached', memcache_servers: '127.0.0.1:11211' },
    identity: { password_hash_rounds: 4 },
    token: { expiration: 86_400 },
  }),
  appendSettings('/etc/glance/glance-api.conf', COMMON, {
    DEFAULT: { workers: 1 },
    database: database('glance'),
    paste_deploy: { flavor: 'keystone' },
  }),
  appendSettings('/etc/placement/placement.conf', COMMON, { placement_database: database('placement') }),
  appendSettings('/etc/cinder/cinder.conf', COMMON, {
    DEFAULT: { my_ip: '10.0.0.1', glance_api_servers: 'http://10.0.0.1:9292', backup_compression_algorithm: 'zstd' },
    database: database('cinder'),
    cinder_sys_admin: PRIVILEGES,
    nova: LOGIN,
  }),
  novaSettings('10.0.0.1'),
  appendSettings('/etc/nova/nova.conf', { api_database: database('nova_api'), database: database('nova') }),
].join('\n');

const CREATE_TABLES = `
  as() { runuser -u "$1" -- "$1-manage" "\${@:2}"; }
  keystone() {
    as keystone db_sync
    for keys in fernet credential; do keystone-manage \${keys}_setup --keystone-user keystone --keystone-group keystone; done
    as keystone bootstrap --bootstrap-password ${PASSWORD} --bootstrap-region-id one \\
      --bootstrap-{public,internal,admin}-url=${KEYSTONE_URL}
    systemctl start keystone
  }
  nova() {
    as nova api_db sync
    as nova cell_v2 map_cell0
    as nova cell_v2 create_cell --name one
    as nova db sync
  }
  cd /
  { keystone; as glance db_sync; as placement db sync; } & first=$!
  nova; as cinder db sync
  wait $first`;

const CREATE_CATALOG = `
  ${AS_ADMIN}
  curl -fsS --retry 120 --retry-delay 1 --retry-all-errors ${KEYSTONE_URL} >/dev/null
  python3 - <<'END'
import openstack
identity = openstack.connect().identity
for kind, rest in ${JSON.stringify(ENDPOINTS)}.items():
    service = identity.create_service(type=kind, name=kind)
    for interface in "public", "internal":
        identity.create_endpoint(service_id=service.id, interface=interface, url=f"http://10.0.0.1:{rest}", region_id="one")
END`;

const START_SERVICES = `
  systemd-run --unit=neutron python3 /mnt/cloud/neutron.py
  systemctl start placement-api
  curl -fsS --retry 120 --retry-delay 1 --retry-all-errors 10.0.0.1:8778 >/dev/null
  systemctl start cinder-{api,scheduler} nova-{api,conductor,scheduler}`;

/** Glance, cinder-volume and cinder-backup have no backend yet, and do not run. */
export const CONTROLLER_SCRIPTS = [START_DATABASE_AND_BUS, CONFIGURE, CREATE_TABLES, CREATE_CATALOG, START_SERVICES];

/**
 * QEMU runs as Debian's user libvirt-qemu, but without what a container lacks: KVM, AppArmor, and its own cgroups and
 * namespaces. The unit of nova-compute would start the controller's services wherever they are installed.
 */
export const computeScript = (address: string) => `
  systemctl mask keystone mariadb mysql rabbitmq-server
  printf '%s\\n' 'security_driver = "none"' 'cgroup_controllers = []' 'namespaces = []' >>/etc/libvirt/qemu.conf
  printf '%s\\n' 'auth_tcp = "none"' 'host_uuid_source = "machine-id"' >>/etc/libvirt/libvirtd.conf
  sed -i '/^connection *=/d' /etc/nova/nova.conf
  systemctl stop libvirtd
  systemctl start libvirtd-tcp.socket
${novaSettings(address)}
${appendSettings('/etc/nova/nova-compute.conf', {
  libvirt: { virt_type: 'qemu', cpu_mode: 'none', live_migration_uri: 'qemu+tcp://%s/system' },
})}
  systemctl start nova-compute`;

export type {
  AccountView,
  AdminService,
  AdoptedView,
  AdoptionView,
  BackupView,
  CheckView,
  ClientView,
  CloneFileRequest,
  CloneRequest,
  CloneView,
  CloseRequest,
  ClusterView,
  CollectionView,
  CreateRequest,
  DiffView,
  DisconnectView,
  HoldView,
  IdentityView,
  IndexCheckView,
  IndexService,
  InvitationView,
  KeyView,
  ListRequest,
  LockView,
  MembersView,
  MigrationView,
  NewUser,
  NodeView,
  OpenInvitation,
  OpenRequest,
  PurgeView,
  RotationView,
  SnapshotRequest,
  TransferView,
  UriView,
  UserService,
  UserView,
  VolumeInfoView,
  VolumeView,
} from './admin.ts';
export type { CephOptions, CliHandlers, CliOutput, JoinOptions, UpOptions } from './cli/cluster.ts';
export type { CheckName, DoctorOptions, Finding } from './cli/doctor.ts';
export { isStoreScarce, votersOf } from './cli/health.ts';
export { dataDirectories, locate, type Surroundings, surroundings } from './cli/locate.ts';
export type { CliContext } from './cli/program.ts';
export type { Recovery } from './cli/recover.ts';
export type { Restoration } from './cli/restore.ts';
export { formatSize } from './cli/sizes.ts';
export { quoted } from './cli/text.ts';
export type { DiagnosticsView, NodeDiagnostics, NodeMeasurements } from './diagnostics.ts';
export {
  type HostDevices,
  type HostDevicesOptions,
  type MappedDevice,
  openHostDevices,
} from './host-device/host-devices.ts';
export { AdminClient } from './http/client.ts';
export type { TcpListen } from './http/listeners.ts';
export { type HttpServer, type HttpServerOptions, startHttpServer } from './http/server.ts';
export { bindUnixSocket, checkSocketPath, closedDirectory, groupId, type SocketAccess } from './unix-socket.ts';

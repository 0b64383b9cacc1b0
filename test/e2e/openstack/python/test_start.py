"""What the volume driver checks at its start."""

from unittest import mock

from cinder import exception
from cinder_services import CinderTest


class Start(CinderTest):
    def test_names_each_interface_that_cinder_has_changed(self):
        changes = {
            "cinder.db.api.volume_admin_metadata_get": (None, "volume_admin_metadata_get is missing"),
            "cinder.image.image_utils.fetch_to_raw": (lambda context: None, "fetch_to_raw takes other arguments"),
            "cinder.volume.driver.VolumeDriver.extend_volume": (lambda a, b, c, d: None, "extend_volume has new"),
        }
        for name, (replacement, message) in changes.items():
            with mock.patch(name, replacement), self.assertRaisesRegex(exception.VolumeDriverException, message):
                self.driver.do_setup(self.context)

    def test_warns_only_of_an_unknown_release(self):
        with self.assertNoLogs("archipelago_openstack", "WARNING"):
            self.driver.do_setup(self.context)
        unknown = mock.patch("cinder.version.version_string", lambda: "99.0.0")
        with unknown, self.assertLogs("archipelago_openstack", "WARNING") as logs:
            self.driver.do_setup(self.context)
        self.assertIn("not Cinder 99.0.0", logs.output[0])

    def test_a_cluster_of_services_needs_level_8(self):
        get = self.driver._api.get

        def get_at_level_7(*path, **query):
            return {"level": 7} if path == ("cluster",) else get(*path, **query)

        with mock.patch.object(self.driver._api, "get", get_at_level_7):
            self.driver.check_for_setup_error()
            clustered = mock.patch.object(self.driver, "cluster_name", "cluster@first")
            with clustered, self.assertRaisesRegex(exception.VolumeBackendAPIException, "needs feature level 8"):
                self.driver.check_for_setup_error()

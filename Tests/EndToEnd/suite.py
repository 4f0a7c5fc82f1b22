"""Which tests run together. The tests of one group share a site and run side by side: they use different apps and devices."""

import after_moves
import always
import apps
import arrivals
import backups
import bug_report
import commands
import compose_keys
import conditions
import connections
import contracts
import copies
import crashes
import damaged_files
import domains
import elections
import encryption
import folders
import fragile_programs
import groups
import home_servers
import install
import isolation
import kernel_state
import large_data
import large_site
import local_snapshots
import membership
import moves
import network
import operators
import outbound
import partitions
import pi_defaults
import power
import privacy
import project_backups
import project_updates
import projects
import real_system
import replacements
import restic_backups
import seat
import self_care
import site_address
import slow_devices
import slowness
import stored_data
import theft
import tutorial
import unmovable
import verbs
import volumes
import watching
import web_names

#: What `make test` runs, besides Tests/Household, which has the projects, their updates and their rollbacks.
MOST_IMPORTANT = [
    [moves.move_keeps_state, moves.failed_restore, *contracts.TESTS],
    [kernel_state.kernel_state_moves],
    [privacy.strangers],
    [network.connections_survive],
    [install.release_images_load],
    [partitions.partition_and_heal],
]

#: What `make test-all` runs. The last ones leave a site that no other test can use.
ALL = [
    [install.install_update_uninstall],
    [tutorial.tutorial],
    [volumes.data_of_all_devices],
    [volumes.backup_of_format_2],
    *([test] for test in stored_data.TESTS + local_snapshots.TESTS),
    *([test] for test in site_address.TESTS + web_names.TESTS + restic_backups.TESTS + self_care.TESTS),
    *([test] for test in large_data.TESTS),
    *([test] for test in damaged_files.TESTS + project_backups.TESTS + project_updates.TESTS),
    [network.new_router],
    [real_system.under_systemd],
    [pi_defaults.defaults_of_raspberry_pi_os],
    [power.memory_cards],
    [compose_keys.prune_on_all_devices],
    [large_site.ten_devices],
    [large_site.two_hundred_devices],
    [slow_devices.slow_device],
    [slow_devices.failed_card],
    [slowness.slow_site],
    [slowness.wrong_clock],
    [moves.move_keeps_state, moves.failed_restore, apps.completed_app, apps.bad_submissions, *contracts.TESTS],
    [kernel_state.kernel_state_moves],
    [arrivals.move_waits_for_unmount],
    [arrivals.move_replaces_an_empty_volume],
    [fragile_programs.fragile_programs],
    [outbound.outside_connections],
    [isolation.networks_as_with_compose],
    [encryption.traffic_is_encrypted],
    [encryption.access_from_outside],
    [domains.own_domain],
    [theft.stolen_device],
    [after_moves.harmed_by_a_move, after_moves.rewriting_app_is_slowed],
    [kernel_state.changing_memory],
    [kernel_state.failed_move_is_a_pause],
    *([test] for test in groups.TESTS),
    [network.connections_survive],
    [projects.project],
    [projects.by_compose],
    [install.release_images_load],
    [projects.adopted],
    *([test] for test in commands.TESTS),
    [compose_keys.logging_and_restarts],
    [conditions.crash_is_told],
    [conditions.same_as_compose, conditions.unhealthy_apps, conditions.disturbed_container],
    [conditions.boot_as_with_docker],
    [compose_keys.long_names],
    [compose_keys.slow_stop],
    *([test] for test in verbs.TESTS),
    [backups.backup_and_restore],
    [projects.update_without_gap],
    [network.restart_with_lost_client],
    [network.late_port, network.second_interface],
    [network.slow_restore],
    [network.new_address],
    [network.names],
    [home_servers.late_name_servers],
    [home_servers.mail_relay],
    [home_servers.lost_registry],
    [network.without_docker_chain],
    [network.firewall],
    [privacy.strangers, privacy.monitor_only_reads],
    [privacy.forged_checkpoint],
    [seat.page],
    [operators.revoked_browser],
    [watching.page_with_problems],
    [watching.loss_is_shown],
    [seat.alerts],
    [seat.mails],
    [seat.wrong_receiver],
    [seat.home_assistant],
    [seat.things],
    [seat.observed],
    [network.removal],
    *([test] for test in connections.TESTS),
    [moves.cold_move, moves.multipath_server],
    [unmovable.first_submissions_at_once],
    [unmovable.known_after_one_attempt],
    [unmovable.no_device_for_a_copy],
    [moves.own_network],
    [moves.changed_criu],
    [moves.slow_runc],
    [moves.damaged_checkpoint],
    [moves.full_disk],
    [moves.large_volume],
    [crashes.engine_restart],
    [crashes.orphaned_containers],
    [apps.replaced_service],
    [replacements.monitor_in_python],
    [bug_report.bug_report],
    [apps.constrained],
    [apps.chosen_image],
    [apps.late_disk],
    [folders.volumes_of_images],
    [folders.renamed_service],
    [folders.renamed_writer],
    [folders.failed_job],
    [folders.volumes_by_name],
    [folders.tied_folder],
    [folders.edits_are_shipped],
    [folders.edit_for_absent_device],
    [folders.shipments_follow_the_data],
    [folders.folders_move],
    [folders.folders_are_copied],
    [partitions.partition_and_heal],
    [partitions.isolation_policies],
    [partitions.one_history],
    *([test] for test in always.TESTS),
    [crashes.power_cut],
    [crashes.protected_app],
    [power.restart_is_no_loss],
    [power.restored_card],
    [copies.changed_blocks],
    [copies.running_check],
    [copies.endless_check],
    [membership.moves_by_hand],
    [membership.leave_and_join],
    [compose_keys.global_service],
    [membership.changed_key],
    *([test] for test in elections.TESTS),
    [membership.chain_verifies],
    [membership.recovery_without_quorum],
    [membership.competing_recoveries],
    [groups.restarted_with_user_namespaces],
    [connections.database],
    [operators.first_device_lost],
]

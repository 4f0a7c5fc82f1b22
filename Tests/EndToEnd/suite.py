"""The functions that are end-to-end tests. Each gets a cluster of its own, so their order doesn't matter."""

import after_moves
import always
import apps
import arrivals
import backups
import bug_report
import building
import cards
import checkout
import client_addresses
import commands
import compose_judge
import compose_keys
import conditions
import confirmed_writes
import connections
import contracts
import copies
import crashes
import damaged_files
import data_table
import default_protection
import deployment
import docker_view
import domains
import elections
import encryption
import folders
import fragile_programs
import generated_projects
import groups
import hardware
import home_servers
import image_stores
import install
import isolation
import kernel_state
import large_data
import large_site
import local_networks
import local_snapshots
import machine_pair
import membership
import memory
import moves
import network
import operators
import other_writers
import outbound
import own_doing
import partitions
import pi_defaults
import port_addresses
import power
import privacy
import project_backups
import project_paths
import project_updates
import projects
import psutil_handles
import pytest
import real_kernel
import real_system
import released_commands
import releases
import removals
import replacements
import restic_backups
import resumed_work
import seat
import self_care
import site_address
import slow_boot
import slow_devices
import slowness
import stored_data
import supervisors
import theft
import transfers
import tutorial
import unmovable
import verbs
import volumes
import watching
import web_names
from installer_file import ARCHITECTURE

# A rollout waits a quarter of an hour for a device. The household imports this module too, without pytest.
pytest.mark.timeout(1800)(self_care.systems_update_themselves)
# Each installs a cluster of its own, which takes much of the usual time on two slow cores.
pytest.mark.timeout(1800)(self_care.devices_restart_in_turn)
pytest.mark.timeout(2400)(large_site.ten_devices)

#: They need data without a standby. All other tests have the default protection.
WITHOUT_STANDBYS = [
    # An app waits for its device, or its data is lost with it.
    damaged_files.damaged_state,
    folders.volumes_by_name,
    groups.copy_of_shared_files,
    other_writers.data_after_boot_and_recovery,
    other_writers.no_empty_start,
    project_backups.lost_data_waits_for_its_backup,
    resumed_work.backup_file_resumes,
    resumed_work.restore_from_restic_resumes,
    self_care.images_update_themselves,
    theft.stolen_device,
    transfers.writable_file_is_data,
    verbs.runs_where_the_data_is,
    volumes.data_of_all_devices,
    # The target of a move or a transfer has nothing of the data yet.
    arrivals.move_replaces_an_empty_volume,
    arrivals.move_waits_for_unmount,
    folders.folders_move,
    hardware.app_follows_its_stick,
    kernel_state.undone_move,
    *large_data.TESTS,
    moves.large_volume,
    privacy.forged_checkpoint,
    project_backups.drain_takes_resting_data,
    transfers.device_waits_for_its_data,
    transfers.transfer_resumes,
    unmovable.known_after_one_attempt,
    # They stop migrator, or look at pauses or at the links of files.
    fragile_programs.fragile_programs,
    groups.failed_group_move_is_a_pause,
    kernel_state.failed_move_is_a_pause,
    local_snapshots.linked_files_move,
    project_paths.edit_for_absent_device,
    # They count on the room that a device has.
    local_snapshots.lack_of_room_is_told,
    memory.large_apps_find_room,
    restic_backups.restore_test_finds_room,
]
for test in WITHOUT_STANDBYS:
    pytest.mark.without_standbys(test)

#: What every `make test` runs.
CORE = [
    contracts.contracts,
    moves.move_keeps_state,
    moves.failed_restore,
    kernel_state.kernel_state_moves,
    privacy.strangers,
    network.connections_survive,
    partitions.partition_and_heal,
    generated_projects.sequences_agree_with_compose,
]

#: What `make test-long` runs in turns.
OTHERS = [
    after_moves.harmed_by_a_move,
    after_moves.rewriting_app_is_slowed,
    *always.TESTS,
    *confirmed_writes.TESTS,
    apps.completed_app,
    apps.bad_submissions,
    apps.replaced_service,
    apps.constrained,
    apps.chosen_image,
    apps.image_of_late_device,
    apps.late_disk,
    arrivals.move_waits_for_unmount,
    arrivals.move_replaces_an_empty_volume,
    backups.backup_and_restore,
    bug_report.bug_report,
    *checkout.TESTS,
    *client_addresses.TESTS,
    *commands.TESTS,
    compose_keys.prune_on_all_devices,
    compose_keys.logging_and_restarts,
    compose_keys.long_names,
    compose_keys.slow_stop,
    compose_keys.global_service,
    conditions.crash_is_told,
    conditions.same_as_compose,
    conditions.unhealthy_apps,
    conditions.disturbed_container,
    conditions.boot_as_with_docker,
    *connections.TESTS,
    connections.database,
    copies.changed_blocks,
    copies.running_check,
    copies.endless_check,
    crashes.engine_restart,
    crashes.orphaned_containers,
    crashes.stale_endpoint,
    crashes.power_cut,
    crashes.protected_app,
    *damaged_files.TESTS,
    *data_table.TESTS,
    *docker_view.TESTS,
    domains.own_domain,
    *elections.TESTS,
    encryption.traffic_is_encrypted,
    encryption.device_without_wireguard,
    encryption.access_from_outside,
    folders.volumes_of_images,
    folders.renamed_service,
    folders.renamed_writer,
    folders.failed_job,
    folders.volumes_by_name,
    folders.tied_folder,
    *project_paths.TESTS,
    folders.folders_move,
    folders.folders_are_copied,
    fragile_programs.fragile_programs,
    fragile_programs.clock_of_another_kernel,
    psutil_handles.psutil_handles_survive,
    *groups.TESTS,
    groups.restarted_with_user_namespaces,
    home_servers.late_name_servers,
    home_servers.mail_relay,
    home_servers.lost_registry,
    *image_stores.TESTS,
    install.install_update_uninstall,
    isolation.networks_as_with_compose,
    kernel_state.changing_memory,
    kernel_state.failed_move_is_a_pause,
    kernel_state.output_keeps_its_owner,
    kernel_state.undone_move,
    *large_data.TESTS,
    large_site.ten_devices,
    large_site.two_hundred_devices,
    *local_snapshots.TESTS,
    membership.moves_by_hand,
    membership.leave_and_join,
    membership.changed_key,
    membership.late_blocks_are_awaited,
    membership.chain_verifies,
    membership.recovery_without_quorum,
    membership.competing_recoveries,
    moves.cold_move,
    moves.multipath_server,
    moves.own_network,
    moves.changed_criu,
    moves.slow_runc,
    moves.damaged_checkpoint,
    moves.full_disk,
    moves.large_volume,
    network.new_router,
    network.restart_with_lost_client,
    network.late_port,
    port_addresses.ports_for_one_address,
    network.second_interface,
    network.slow_restore,
    network.new_address,
    network.names,
    network.without_docker_chain,
    network.firewall,
    network.removal,
    operators.revoked_browser,
    operators.first_device_lost,
    outbound.outside_connections,
    *own_doing.TESTS,
    partitions.isolation_policies,
    partitions.one_history,
    pi_defaults.defaults_of_raspberry_pi_os,
    power.memory_cards,
    power.restart_is_no_loss,
    power.restored_card,
    privacy.monitor_only_reads,
    privacy.settings_are_sealed,
    privacy.forged_checkpoint,
    *project_backups.TESTS,
    *project_updates.TESTS,
    projects.project,
    projects.by_compose,
    projects.adopted,
    projects.update_without_gap,
    real_system.under_systemd,
    replacements.monitor_in_python,
    *removals.TESTS,
    *restic_backups.TESTS,
    seat.page,
    seat.alerts,
    seat.wrong_receiver,
    seat.home_assistant,
    seat.things,
    seat.observed,
    *releases.TESTS,
    *self_care.TESTS,
    *site_address.TESTS,
    slow_boot.replaced_app_confirms_nothing,
    slow_boot.exited_app_is_missing,
    slow_devices.slow_device,
    slow_devices.failed_card,
    slow_devices.unsteady_device_keeps_its_apps,
    slowness.slow_site,
    slowness.wrong_clock,
    *stored_data.TESTS,
    supervisors.s6_knows_its_services,
    theft.stolen_device,
    *transfers.TESTS,
    *resumed_work.TESTS,
    tutorial.tutorial,
    unmovable.first_submissions_at_once,
    unmovable.known_after_one_attempt,
    unmovable.no_device_for_a_copy,
    unmovable.wider_registers,
    *verbs.TESTS,
    *compose_judge.TESTS,
    volumes.data_of_all_devices,
    volumes.backup_of_format_1,
    volumes.backup_of_format_2,
    watching.page_with_problems,
    *other_writers.TESTS,
    watching.loss_is_shown,
    *web_names.TESTS,
    stored_data.settings_come_back,
    *memory.TESTS,
    *hardware.TESTS,
    *local_networks.TESTS,
    deployment.deploys_from_elsewhere,
    deployment.laptop_remembers_a_cluster,
    released_commands.released_commands_work,
    cards.card_replaces_a_device,
    building.building_by_compose,
    building.building,
    always.always_through_exec,
    *default_protection.TESTS,
]

#: They need a whole emulated machine, so only `make test-all` runs them.
REAL_KERNEL = [
    real_kernel.machine_joins,
    real_kernel.kernel_wireguard_encrypts,
    real_kernel.kernel_wireguard_sessions,
    real_kernel.isolation_on_real_kernel,
    real_kernel.move_between_kernels,
    real_kernel.changed_blocks_on_real_kernel,
    real_kernel.throttling_with_cgroups_v2,
    real_kernel.shortage_of_memory,
    real_kernel.shortage_with_zram,
    real_kernel.always_through_power_cut,
    real_kernel.real_reboot,
    cards.flashed_card_joins,
]

#: They need two such machines and a release, so only `make qualify` runs them.
MACHINE_PAIR = [
    machine_pair.pair_joins,
    machine_pair.pair_encrypts_and_moves,
    machine_pair.pair_loses_no_write,
]

#: The tests that this host or this run can't have, each with the reason. They are neither run nor counted.
LEFT_OUT = {}
if ARCHITECTURE != "amd64":
    LEFT_OUT |= dict.fromkeys(stored_data.TESTS, "its stored image has a program for x86-64")
    LEFT_OUT[unmovable.wider_registers] = "it is about the vector registers of x86-64"
if not machine_pair.INSTALLER:
    LEFT_OUT |= dict.fromkeys(MACHINE_PAIR, "POISE_MACHINE_INSTALLER names no installer of a release")

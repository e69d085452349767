//! The rows of the conformance list below that the leader decides, by raw bytes against a real server.
//!
//! MUST, SHOULD and MAY are the specification's levels; lower-case "must" is implied by it. PEER marks behaviour that
//! real clients need, which wins in a conflict. Most tests are here and in `gateway/tests/edge`.
//!
//! # Transports
//!
//! | ID | Level | Requirement | Notes | Test |
//! |---|---|---|---|---|
//! | T1 | SHOULD | Plain HTTP and WebSocket are both served |  | `the_same_script_has_the_same_replies_over_both_transports` |
//! | T2 | must | Path `/v1/opamp`, configurable |  | `the_path_is_the_default_or_the_configured_one_and_all_others_are_404` |
//! | T3 | SHOULD | Port 4320 by default |  | `the_default_port_is_4320` |
//! | T4 | SHOULD | Content type distinguishes HTTP from a WebSocket upgrade |  | `another_content_type_is_a_websocket_initiation_and_never_decoded` |
//! | T5 | MUST | Agents are identified by uid, independent of connection |  | `several_agents_on_one_connection_are_kept_apart` |
//! | T6 | must | Unknown fields and bits are tolerated |  | `unknown_fields_and_bits_are_tolerated` |
//! | T7 | MUST | Undefined bits are sent as 0 |  | `only_what_is_implemented_is_offered_in_capabilities_and_flags` |
//! | W1 | must | One binary message: varint 0, then protobuf |  | `the_header_is_a_varint_of_value_zero_in_any_spelling` |
//! | W2 | SHOULD | A non-zero header is malformed |  | `the_header_is_a_varint_of_value_zero_in_any_spelling` |
//! | W3 | MUST | There is no length prefix |  | `a_message_of_the_header_alone_is_valid_on_the_wire_and_fails_on_its_missing_uid` |
//! | W4 | PEER | Messages without a header are optional | Treated as malformed | `text_headerless_and_garbage_messages_are_answered_and_the_connection_stays` |
//! | W5 | MUST | The size limit applies to the whole decompressed message | permessage-deflate is not negotiated | `fragments_that_add_up_to_too_much_are_closed_with_1009` |
//! | W6 | SHOULD | Oversize closes with 1009 |  | `a_message_over_the_limit_is_closed_with_1009` |
//! | W7 | MUST | A response over the limit is never sent |  | `an_answer_over_the_limit_is_not_sent_in_part` |
//! | W8 | MUST | The server closes with a Close frame |  | `a_drain_closes_with_1001_spread_over_time_and_ends_in_bounded_time` |
//! | W9 | MAY | The server may send first |  | `what_becomes_pending_is_pushed_without_waiting_for_the_agent` |
//! | W10 | must | Every message is answered |  | `every_message_has_its_reply_also_when_many_are_sent_at_once` |
//! | W11 | MUST | 401 before the upgrade |  | `a_wrong_token_is_401_before_the_upgrade` |
//! | W12 | MAY | 503 before the upgrade |  | `an_overloaded_gateway_answers_503_before_the_upgrade` |
//! | W13 | PEER | Pings detect half-open connections |  | `a_silent_peer_is_pinged_and_given_up_when_it_stays_silent` |
//! | H1 | must | Bodies are bare protobuf |  | `an_idle_poll_is_answered_with_the_smallest_ack_byte_by_byte` |
//! | H2 | MUST | gzip and identity requests are read |  | `gzip_and_identity_requests_are_read_and_other_encodings_are_415` |
//! | H3 | SHOULD | Responses are gzipped on request |  | `large_answers_are_gzipped_only_for_those_who_ask` |
//! | H4 | MUST | Oversized bodies get 413, also after decompression |  | `bodies_over_the_limit_are_413_also_when_inflated_and_also_without_a_length` |
//! | H5 | MUST | A response over the limit is never sent |  | `an_answer_over_the_limit_is_not_sent_but_counted_and_the_status_is_acknowledged` |
//! | H6 | must | A poll response carries pending work |  | `a_poll_carries_what_is_pending_and_a_retry_of_it_asks_the_leader_again` |
//! | H7 | must | Capabilities 0 means not stated |  | `capabilities_that_are_not_stated_do_not_count_as_new` |
//! | H8 | PEER | Exact content type, status 200 |  | `an_idle_poll_is_answered_with_the_smallest_ack_byte_by_byte` |
//! | H9 | PEER | The uid of the body wins over the header's |  | `the_uid_of_the_body_wins_over_the_header_and_the_difference_is_counted` |
//! | H10 | must | 503 with Retry-After under overload | Small bodies are read first, so idle polls still succeed | `overload_is_503_with_a_spread_retry_after_before_the_body_is_read` |
//! | H11 | PEER | Connections are kept alive between polls |  | `one_connection_serves_many_polls_and_is_closed_when_idle_for_long` |
//! | H12 | PEER | ALPN h2 and http/1.1 |  | `tls_offers_h2_and_http_1_1_on_one_port` |
//! | H13 | must | The server detects agents that stop polling |  | `an_agent_that_stops_polling_is_lost_after_its_intervals_and_back_at_its_next_poll` |
//!
//! # Identity and status
//!
//! | ID | Level | Requirement | Notes | Test |
//! |---|---|---|---|---|
//! | I1 | MUST | The response echoes the uid |  | `an_agent_that_asks_for_a_uid_gets_one_of_version_7_and_the_same_one_on_a_retry` |
//! | I2 | must | A uid must be 16 bytes |  | `uids_that_are_not_16_bytes_are_bad_requests_which_echo_them` |
//! | I3 | must | A requested uid is stable across retries |  | `an_agent_that_asks_for_a_uid_gets_one_of_version_7_and_the_same_one_on_a_retry` |
//! | I4 | SHOULD | New uids are UUIDv7 |  | `an_agent_that_asks_for_a_uid_gets_one_of_version_7_and_the_same_one_on_a_retry` |
//! | I5 | SHOULD | Duplicates are offered a new uid | Detected at the second sequence regression | `two_agents_with_one_uid_are_marked_and_offered_a_new_uid_once` |
//! | I6 | MAY | A second connection may be refused | Accepted, since the agent may be reconnecting | `another_connection_of_the_same_uid_is_reported_with_its_own_number` |
//! | I7 | must | The old uid is still accepted |  | `messages_under_the_old_uid_are_still_answered_after_a_reassignment` |
//! | I8 | PEER | A new uid is not offered indefinitely |  | `two_agents_with_one_uid_are_marked_and_offered_a_new_uid_once` |
//! | S1 | must | An absent part is unchanged |  | `an_absent_sub_message_leaves_what_was_reported` |
//! | S2 | MUST | A sequence gap triggers a full-state request | At most once in 30 s (S9); identical bytes are a retry (S4) | `a_gap_a_repeated_number_and_a_step_back_ask_for_full_state` |
//! | S3 | MUST | Every message is answered | Capabilities are always set (C1) | `an_idle_poll_is_answered_with_the_smallest_ack_byte_by_byte` |
//! | S4 | MUST | A retry gets the original response | Withdrawn offers are omitted | `an_identical_retry_gets_the_same_offer_again` |
//! | S5 | MUST | A processing failure returns an error | 503 over HTTP | `without_a_leader_the_reply_is_unavailable_with_a_retry_time_and_the_number_stays` |
//! | S6 | must | An error response has no other content |  | `an_error_of_the_leader_excludes_all_else` |
//! | S7 | must | An unknown agent is asked for full state |  | `an_unknown_agent_is_asked_for_full_state_whatever_its_number` |
//! | S8 | must | A reconnect with compressed status needs no full state | Requested once after a single server crashes | `a_compressed_reconnect_after_a_clean_stop_is_not_asked_for_full_state` |
//! | S9 | PEER | An idle agent is not repeatedly asked for full state |  | `a_quiescent_agent_is_never_asked_for_full_state` |
//! | S10 | PEER | Sequence 0 or 1 with a description is a fresh start |  | `a_client_that_starts_anew_with_zero_or_one_is_not_asked_for_full_state` |
//! | S11 | must | Missing sub-messages are not requested indefinitely |  | `an_agent_that_never_sends_sub_messages_is_asked_at_most_once` |
//! | S12 | must | Health nesting is limited |  | `deep_health_is_refused_by_a_named_limit_and_not_by_a_crash` |
//! | S13 | must | Any message is a heartbeat; none is expected without ReportsHeartbeat | An open WebSocket then counts as alive | `a_message_with_nothing_new_counts_as_a_heartbeat` |
//!
//! # Capabilities and remote configuration
//!
//! | ID | Level | Requirement | Notes | Test |
//! |---|---|---|---|---|
//! | C1, C2 | MUST | Capabilities in every reply, AcceptsStatus among them |  | `only_what_is_implemented_is_offered_in_capabilities_and_flags` |
//! | C3, C4 | MUST | Remote config requires AcceptsRemoteConfig |  | `an_agent_without_accepts_remote_config_is_offered_nothing_until_it_states_it` |
//! | C5 | must | Other features require their capability | Connection settings are never sent | `an_agent_without_accepts_restart_command_is_refused_by_name_and_sent_no_command`, `a_failover_during_the_install_offers_no_package_twice_and_none_without_the_capability` |
//! | C6 | must | Only implemented capabilities are advertised |  | `only_what_is_implemented_is_offered_in_capabilities_and_flags` |
//! | C7 | PEER | Agents without config status are offered a config once |  | `an_agent_without_config_status_is_offered_a_config_once_and_called_unverifiable` |
//! | R1 | MUST | A differing hash triggers the config | R7, R9 and R10 take precedence | `an_agent_with_another_hash_is_sent_one_named_file_and_its_hash` |
//! | R2 | SHOULD NOT | Resend the config when hashes match |  | `an_agent_that_has_the_config_is_not_sent_it_again` |
//! | R3, R4 | MUST | Every config has a deterministic hash |  | `an_agent_with_another_hash_is_sent_one_named_file_and_its_hash` |
//! | R5, R6 | must | Each file is one uniquely named entry | The default name is `collector.yaml` | `an_agent_with_another_hash_is_sent_one_named_file_and_its_hash` |
//! | R7 | must | A failed config is not resent |  | `a_failed_config_is_not_sent_again_and_its_error_is_kept` |
//! | R8 | must | Configs are pushed over WebSocket |  | `a_websocket_agent_is_pushed_to_and_its_messages_under_way_bring_no_second_offer` |
//! | R9 | PEER | In-flight messages cause no second offer |  | `a_websocket_agent_is_pushed_to_and_its_messages_under_way_bring_no_second_offer` |
//! | R10 | PEER | A config that the agent reverted is not resent |  | `an_agent_that_rolled_back_by_itself_is_not_sent_the_config_again` |
//! | R11 | PEER | An empty config map is not sent | Except by `muster agents stop` | `an_empty_config_is_refused_when_it_is_applied` |
//! | bridge | PEER | A missing key makes opamp-bridge delete a collector | Sent only resources, and only if no other owner's is missing | `a_bridge_is_never_sent_a_collector_config` |
//! | R12 | MAY | An ignored offer expires |  | `an_offer_that_is_ignored_runs_out_and_is_not_repeated` |
//! | R13 | must | The effective config does not trigger offers | Unless `drift: re-offer` is set | `another_effective_config_is_no_reason_to_send_again` |
//!
//! # Commands, components, errors, security
//!
//! | ID | Level | Requirement | Notes | Test |
//! |---|---|---|---|---|
//! | X1 | must | A command is sent alone |  | `a_restart_travels_alone_and_once_and_the_config_follows` |
//! | X2 | must | A command is sent once and requires its capability |  | `a_restart_travels_alone_and_once_and_the_config_follows` |
//! | U1, U2 | must | Custom capabilities and messages | Not used: never sent | `only_what_is_implemented_is_offered_in_capabilities_and_flags` |
//! | A1 | MAY | A component list is requested once | Once per partition | `agents_with_one_component_list_are_asked_for_it_once_in_each_partition` |
//! | A2 | must | Hash first, the list on request |  | `agents_with_one_component_list_are_asked_for_it_once_in_each_partition` |
//! | E1 | MUST | Malformed input gets BAD_REQUEST; the WebSocket stays open | Closed after `malformed_in_a_row` | `garbage_is_a_bad_request_on_both_transports_and_the_connection_stays` |
//! | E2 | PEER | BAD_REQUEST is status 200 over HTTP |  | `garbage_is_status_200_with_a_bad_request_inside` |
//! | E3 | SHOULD | UNAVAILABLE over WebSocket |  | `without_a_leader_the_reply_is_unavailable_with_a_retry_time_and_the_number_stays` |
//! | E4 | MAY | 503 and Retry-After |  | `overload_is_503_with_a_spread_retry_after_before_the_body_is_read` |
//! | E5 | must | retry_info only with UNAVAILABLE |  | `without_a_leader_the_reply_is_unavailable_with_a_retry_time_and_the_number_stays` |
//! | E6 | PEER | Accepted connections get a response | Beyond `refused_connections`, they wait in the backlog | `connections_over_the_limit_are_answered_503_and_not_dropped` |
//! | D1 | must | A disconnect message takes effect immediately and is answered |  | `a_farewell_is_answered_and_marks_the_agent_as_left_at_once` |
//! | D2 | must | Closing an older connection does not disconnect the agent |  | `the_end_of_an_older_connection_does_not_disconnect_the_agent` |
//! | D3 | MAY | Duplicate connections |  | See I6 |
//! | Z1 | MUST | Failed authentication gets 401 |  | `with_required_tokens_nobody_speaks_without_one` |
//! | Z2 | MAY | Basic, Bearer, mTLS | Bearer | `a_wrong_token_is_401_with_a_challenge_and_a_right_one_is_named_in_the_report` |
//! | Z3 | must | CSR identity | Not supported |  |
//! | Z4 | advice | Authorisation and audit of configs |  | `an_operator_may_do_what_the_role_of_its_token_says` |
//! | Z5 | PEER | Secrets of effective configs are neither shown nor stored |  | `secrets_of_an_effective_config_are_neither_shown_nor_stored` |

mod bench;
mod capabilities;
mod errors;
mod identity;
mod remote_config;
mod status;

//! Handlers for approvals, freezes and pins.

use control::ops::{approval, deletion, freezes, pins};
use fleet::desired_state::PinTarget;
use fleet::governance::actor::Act;
use fleet::governance::freeze::NO_END_MS;
use partition::runtime::{now_ms, possible_times_ms};
use proto::api::governance_service_server::GovernanceService;
use proto::{api, store};
use state::freezes::time_text;
use tonic::{Request, Response, Status};

use crate::cursor::Cursor;
use crate::families::{summary, with_caveats};
use crate::operations::status;
use crate::{Api, Reply, selector, teams};

#[tonic::async_trait]
impl GovernanceService for Api {
    async fn approve(&self, request: Request<api::ApproveRequest>) -> Reply<api::RevisionSummary> {
        let actor = self.require(&request, Act::Approve)?;
        let approved = approval::approve(&self.node, request.get_ref(), &actor).await;
        let approved = approved.map_err(status)?;
        let mut response = summary(&with_caveats(&approved.revision));
        response.approvals = approved.needed;
        response.findings.extend(approved.warning);
        Ok(Response::new(response))
    }

    async fn approve_deletion(
        &self,
        request: Request<api::ApproveDeletionRequest>,
    ) -> Reply<api::ApproveDeletionResponse> {
        let actor = self.require(&request, Act::Approve)?;
        let approved = deletion::approve(&self.node, request.get_ref(), &actor).await;
        approved.map(Response::new).map_err(status)
    }

    async fn reject(&self, request: Request<api::RejectRequest>) -> Reply<api::RevisionSummary> {
        let actor = self.require(&request, Act::Approve)?;
        let rejected = approval::reject(&self.node, request.get_ref(), &actor).await;
        Ok(Response::new(summary(&rejected.map_err(status)?)))
    }

    async fn set_freeze(&self, request: Request<api::SetFreezeRequest>) -> Reply<api::Freeze> {
        let actor = self.require(&request, Act::Freeze)?;
        let freeze = freezes::set(&self.node, request.get_ref(), &actor).await;
        Ok(Response::new(freeze_view(&freeze.map_err(status)?)))
    }

    async fn end_freeze(&self, request: Request<api::EndFreezeRequest>) -> Reply<api::Freeze> {
        let actor = self.require(&request, Act::Freeze)?;
        let freeze = freezes::end(&self.node, request.get_ref(), &actor).await;
        Ok(Response::new(freeze_view(&freeze.map_err(status)?)))
    }

    async fn list_freezes(
        &self,
        request: Request<api::ListFreezesRequest>,
    ) -> Reply<api::ListFreezesResponse> {
        let own = self.operator(&request, Act::Read)?.0.teams;
        let request = request.into_inner();
        let mut freezes: Vec<api::Freeze> = {
            let documents = self.node.control.read();
            let all = documents.freezes.values().map(|doc| &doc.value);
            let visible = all.filter(|it| teams::covers_freeze(&documents, own.as_ref(), it));
            visible.map(|it| freeze_view(it)).collect()
        };
        freezes.retain(|it| request.past || it.freeze_state() != api::WindowState::Ended);
        freezes.sort_by_key(|it| it.from_ms);
        let (freezes, next_page_token) = Cursor::new(&["freezes", &request.past.to_string()])
            .page(
                freezes,
                |freeze| format!("{:020}{}", freeze.from_ms, freeze.name),
                false,
                (request.page_size, &request.page_token),
            )?;
        Ok(Response::new(api::ListFreezesResponse {
            freezes,
            next_page_token,
        }))
    }

    async fn set_pin(&self, request: Request<api::SetPinRequest>) -> Reply<api::Pin> {
        let actor = self.require(&request, Act::Pin)?;
        let is_team = self.caller(&request)?.teams.is_some();
        let request = request.get_ref();
        let target = match (request.agent.as_str(), selector(&request.selector)?) {
            ("", Some(selector)) => PinTarget::Selected(selector),
            (agent, None) if !agent.is_empty() => PinTarget::Agent(*self.find(agent)?.1.as_bytes()),
            _ => {
                return Err(Status::invalid_argument(format!(
                    "pin {} needs either one agent or a selector: use --agent or --selector",
                    request.name
                )));
            }
        };
        pins::check_overlays(&self.node.control.read(), request, &target, is_team)
            .map_err(status)?;
        let pin = pins::set(&self.node, request, &target, &actor, teams::team_of).await;
        Ok(Response::new(self.pin_view(&pin.map_err(status)?)))
    }

    async fn remove_pin(&self, request: Request<api::RemovePinRequest>) -> Reply<api::Pin> {
        let actor = self.require(&request, Act::Pin)?;
        let pin = pins::remove(&self.node, request.get_ref(), &actor).await;
        Ok(Response::new(self.pin_view(&pin.map_err(status)?)))
    }

    async fn list_pins(
        &self,
        request: Request<api::ListPinsRequest>,
    ) -> Reply<api::ListPinsResponse> {
        let own = self.operator(&request, Act::Read)?.0.teams;
        let request = request.into_inner();
        let stored: Vec<_> = {
            let documents = self.node.control.read();
            let live = documents.live_pins().map(|doc| doc.value.clone());
            live.filter(|pin| request.family.is_empty() || pin.family == request.family)
                .filter(|pin| teams::owns_family(&documents, own.as_ref(), &pin.family))
                .collect()
        };
        let (stored, next_page_token) = Cursor::new(&["pins", &request.family]).page(
            stored,
            |pin| pin.name.clone(),
            false,
            (request.page_size, &request.page_token),
        )?;
        let pins = stored.iter().map(|pin| self.pin_view(pin)).collect();
        Ok(Response::new(api::ListPinsResponse {
            pins,
            next_page_token,
        }))
    }
}

fn freeze_view(stored: &store::Freeze) -> api::Freeze {
    // While the clock is unconfirmed, a freeze also holds by the time before the jump.
    let window_at = |at_ms| state::freezes::freeze(stored, at_ms).window(at_ms);
    let holds = |at_ms: &u64| window_at(*at_ms).is_some_and(|it| it.start <= *at_ms);
    let now = possible_times_ms().find(holds).unwrap_or_else(now_ms);
    let window = window_at(now);
    let freeze_state = match &window {
        None => api::WindowState::Ended,
        Some(window) if window.start > now => api::WindowState::Scheduled,
        Some(_) => api::WindowState::Active,
    };
    let window = window
        .filter(|_| stored.weekly.is_some())
        .unwrap_or_default();
    api::Freeze {
        name: stored.name.clone(),
        reason: stored.reason.clone(),
        from_ms: stored.from_ms,
        until_ms: match stored.until_ms {
            NO_END_MS => 0,
            until_ms => until_ms,
        },
        weekly: stored.weekly.as_ref().map(|it| api::WeeklyWindow {
            start: time_text(it.start_minute),
            end: time_text(it.end_minute),
            time_zone: it.time_zone.clone(),
        }),
        window_from_ms: window.start,
        window_until_ms: window.end,
        families: stored.families.clone(),
        created_by: stored.created_by.clone(),
        freeze_state: freeze_state.into(),
    }
}
